// Steps with node-redis.
const { createClient, createSentinel } = require('redis');
const { setTimeout: sleep } = require('timers/promises');

const [way, ...places] = process.argv.slice(2);
const sentinelRootNodes = places.map((place) => ({ host: place.split(':')[0], port: +place.split(':')[1] }));
const client = way === 'endpoint'
  ? createClient({ url: `redis://${places[0]}/3` })
  : createSentinel({ name: 'mymaster', sentinelRootNodes, nodeClientOptions: { database: 3 }, replicaPoolSize: +(way === 'replica') });
client.on('error', (error) => console.log('event', error.message));

(async () => {
  await client.connect();
  for (let number = 0; ; number++) {
    try {
      if (`${await client.mGet(['a', 'b'])}` !== '1,2') throw new Error('wrong values');
      if (way !== 'replica') await client.sAdd(process.env.KEY, `${number}`);
      console.log('ok', way === 'replica' ? (await client.sendCommand(true, ['ROLE']))[0] : `${number}`);
    } catch (error) {
      console.log('error', error.message);
    }
    await sleep(20);
  }
})();
