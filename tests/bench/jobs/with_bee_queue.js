// Jobs through bee-queue.
const assert = require('assert');
const fs = require('fs');
const Queue = require('bee-queue');

const n = Number(process.env.JOBS);
const url = new URL(process.env.URL.replace('{}', '0'));
const redis = { host: url.hostname, port: Number(url.port) };
if (url.protocol === 'rediss:') {
  const file = name => url.searchParams.has(name) ? fs.readFileSync(url.searchParams.get(name)) : undefined;
  const tls = { ca: file('ssl_ca_certs'), cert: file('ssl_certfile'), key: file('ssl_keyfile') };
  Object.assign(redis, { user: url.username, password: url.password, tls });
}

async function main() {
  const queue = await new Queue('sums', { redis }).ready();
  const began = Date.now();
  const results = [];
  const finished = new Promise(resolve => queue.on('succeeded', (job, sum) => results.push(sum) === n && resolve()));
  queue.process(5, async job => job.data.a + job.data.b);
  for (let i = 0; i < n; i++) await queue.createJob({ a: i, b: i }).save();
  await finished;
  assert.deepEqual(results.sort((a, b) => a - b), Array.from({ length: n }, (_, i) => 2 * i));
  console.log((Date.now() - began) / 1000);
  process.exit(0);
}

main();
