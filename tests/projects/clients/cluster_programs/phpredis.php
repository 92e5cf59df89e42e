<?php
// A cluster client with phpredis.
$tls = ['cafile' => 'ca.crt', 'local_cert' => 'client.crt', 'local_pk' => 'client.key'];
$arguments = [null, array_slice($argv, 2), 5, 5, false, getenv('PASSWORD')];
$client = new RedisCluster(...$arguments, ...(getenv('TLS') ? [$tls] : []));
if ($argv[1] === 'replicas') {
    $client->setOption(RedisCluster::OPT_SLAVE_FAILOVER, RedisCluster::FAILOVER_DISTRIBUTE_SLAVES);
}

function count_keys(RedisCluster $client, string $pattern): int
{
    $keys = [];
    foreach ($client->_masters() as $node) {
        $cursor = null;
        do {
            $keys = array_merge($keys, $client->scan($cursor, $node, $pattern, 1000) ?: []);
        } while ($cursor);
    }
    return count(array_unique($keys));
}

echo "ready\n";
while ($line = fgets(STDIN)) {
    [$request, $key] = explode(' ', trim($line));
    try {
        $reply = match ($request) {
            'get', 'pipeline' => $client->get($key), // RedisCluster has no pipelines.
            'incr' => $client->incr($key),
            'scan' => count_keys($client, $key),
        };
        echo $reply === false && $client->getLastError() ? "-{$client->getLastError()}" : "+$reply", "\n";
        $client->clearLastError();
    } catch (Exception $error) {
        echo '-', strtr($error->getMessage(), "\n", ' '), "\n";
    }
}
