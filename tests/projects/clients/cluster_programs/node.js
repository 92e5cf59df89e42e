// A cluster client with ioredis or node-redis, whichever the variable PACKAGE names.
const { readFileSync } = require('node:fs');
const { createInterface } = require('node:readline');

const [mode, ...seeds] = process.argv.slice(2);
const { PACKAGE, PASSWORD: password, TLS } = process.env;
const library = require(PACKAGE);
const tls = TLS && { ca: readFileSync('ca.crt'), cert: readFileSync('client.crt'), key: readFileSync('client.key') };

async function countKeys(scans) {
  const keys = new Set();
  for (const scan of scans) for await (const page of scan) [page].flat().forEach((key) => keys.add(key));
  return keys.size;
}

// A scan asks each node that the client knows, and node-redis dials one that has left for ever.
function withinTime(work) {
  const late = new Promise((_, reject) => setTimeout(reject, 15000, new Error('the scan does not end')));
  return Promise.race([work, late]);
}

async function ioredis() {
  const redisOptions = { password, ...(tls && { tls }) };
  const client = new library.Cluster(seeds, { redisOptions, ...(mode === 'replicas' && { scaleReads: 'slave' }) });
  client.on('error', () => {});
  await client.ping();
  return {
    get: (key) => client.get(key),
    incr: (key) => client.incr(key),
    pipeline: async (key) => {
      const replies = await client.pipeline().get(key).get(key).exec();
      for (const [error] of replies) if (error) throw error;
      return replies[1][1];
    },
    scan: (match) => countKeys(client.nodes('master').map((node) => node.scanStream({ match, count: 1000 }))),
  };
}

async function nodeRedis() {
  const rootNodes = seeds.map((seed) => ({ url: `${tls ? 'rediss' : 'redis'}://${seed}` }));
  const defaults = { password, ...(tls && { socket: { tls: true, ...tls } }) };
  const client = library.createCluster({ rootNodes, defaults, useReplicas: mode === 'replicas' });
  client.on('error', () => {});
  await client.connect();
  return {
    get: (key) => client.get(key),
    incr: (key) => client.incr(key),
    pipeline: async (key) => (await Promise.all([client.get(key), client.get(key)]))[1],
    scan: async (MATCH) => {
      const nodes = await Promise.all(client.masters.map((node) => client.nodeClient(node)));
      return countKeys(nodes.map((node) => node.scanIterator({ MATCH, COUNT: 1000 })));
    },
  };
}

(async () => {
  const requests = await (PACKAGE === 'ioredis' ? ioredis() : nodeRedis());
  console.log('ready');
  for await (const line of createInterface({ input: process.stdin })) {
    const [request, key] = line.split(' ');
    try {
      console.log(`+${await (request === 'scan' ? withinTime(requests.scan(key)) : requests[request](key))}`);
    } catch (error) {
      console.log(`-${error.constructor.name}: ${error.message}`.replaceAll('\n', ' '));
    }
  }
  process.exit();
})();
