// Steps with ioredis.
const Redis = require('ioredis');
const { setTimeout: sleep } = require('timers/promises');

const [way, ...places] = process.argv.slice(2);
const sentinels = places.map((place) => ({ host: place.split(':')[0], port: +place.split(':')[1] }));
const client = way === 'endpoint'
  ? new Redis(`redis://${places[0]}/3`)
  : new Redis({ name: 'mymaster', sentinels, db: 3, role: way === 'replica' ? 'slave' : 'master', failoverDetector: true, sentinelCommandTimeout: 1000 });
client.on('error', (error) => console.log('event', error.message));

(async () => {
  for (let number = 0; ; number++) {
    try {
      if (`${await client.mget('a', 'b')}` !== '1,2') throw new Error('wrong values');
      if (way !== 'replica') await client.sadd(process.env.KEY, number);
      console.log('ok', way === 'replica' ? (await client.role())[0] : `${number}`);
    } catch (error) {
      console.log('error', error.message);
    }
    await sleep(20);
  }
})();
