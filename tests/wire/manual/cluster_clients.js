// Writes numbers with the cluster client of one library, and reads them back. Its arguments are the library, a node,
// and the keys. It prints "ok" after each round and "error" for each failed request, until its input ends.
const { readFileSync } = require('node:fs');
const { setTimeout: sleep } = require('timers/promises');

const [library, place, ...keys] = process.argv.slice(2);
const tls = { ca: readFileSync('ca.crt'), cert: readFileSync('client.crt'), key: readFileSync('client.key') };
const password = process.env.REDISCLI_AUTH;
const client = library === 'ioredis'
  ? new (require('ioredis').Cluster)([place], { redisOptions: { password, tls } })
  : require('redis').createCluster({ rootNodes: [{ url: `rediss://${place}` }], defaults: { password, socket: { tls: true, ...tls } } });
client.on('error', () => {});
process.stdin.on('end', () => process.exit()).resume();

(async () => {
  if (library !== 'ioredis') await client.connect();
  for (let number = 0; ; number++) {
    await Promise.all(keys.map(async (key) => {
      try {
        await client.set(key, `${number}`);
        const found = await client.get(key);
        if (found !== `${number}`) throw new Error(`${found} in place of ${number}`);
      } catch (error) {
        console.log('error', key, error.message);
      }
    }));
    console.log('ok');
    await sleep(200);
  }
})();
