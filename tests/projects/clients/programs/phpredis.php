<?php
// Steps with phpredis. Each has new connections, as a page does.
[, $way] = $argv;
$places = array_map(fn ($place) => explode(':', $place), array_slice($argv, 2));

function discover(string $way, array $places): array
{
    foreach ($places as [$host, $port]) {
        try {
            $sentinel = new RedisSentinel(['host' => $host, 'port' => (int) $port, 'connectTimeout' => 1, 'readTimeout' => 1]);
            if ($way === 'sentinel' && $place = $sentinel->getMasterAddrByName('mymaster')) {
                return $place;
            }
            foreach ($way === 'replica' ? ($sentinel->slaves('mymaster') ?: []) : [] as $replica) {
                if ($replica['flags'] === 'slave') {
                    return [$replica['ip'], $replica['port']];
                }
            }
        } catch (RedisException) {
        }
    }
    throw new RedisException('no Sentinel names a server');
}

for ($number = 0; ; $number++) {
    try {
        [$host, $port] = $way === 'endpoint' ? $places[0] : discover($way, $places);
        $client = new Redis(['host' => $host, 'port' => (int) $port, 'connectTimeout' => 1, 'readTimeout' => 1]);
        if (!$client->select(3) || $client->mget(['a', 'b']) !== ['1', '2']) {
            throw new RedisException($client->getLastError() ?? 'wrong values');
        }
        if ($way !== 'replica' && $client->sAdd(getenv('KEY'), $number) === false) {
            throw new RedisException($client->getLastError());
        }
        echo 'ok ' . ($way === 'replica' ? $client->role()[0] : $number) . "\n";
    } catch (RedisException $error) {
        echo "error {$error->getMessage()}\n";
    }
    usleep(20000);
}
