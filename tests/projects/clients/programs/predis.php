<?php
// Steps with Predis. Each has new connections, as a page does.
require 'Predis/autoload.php';

[, $way] = $argv;
$places = array_map(fn ($place) => "tcp://$place?timeout=1&read_write_timeout=1", array_slice($argv, 2));
$parameters = ['database' => 3, 'read_write_timeout' => 1];

for ($number = 0; ; $number++) {
    try {
        $client = $way === 'endpoint'
            ? new Predis\Client($places[0], ['parameters' => $parameters])
            : new Predis\Client($places, ['replication' => 'sentinel', 'service' => 'mymaster', 'parameters' => $parameters]);
        if ($way !== 'replica') {
            $client->sadd(getenv('KEY'), [$number]); // until its first write it reads from a replica
        }
        if ($client->mget('a', 'b') !== ['1', '2']) {
            throw new RuntimeException('wrong values');
        }
        $role = Predis\Command\RawCommand::create('ROLE');
        echo 'ok ' . ($way === 'replica' ? $client->getConnection()->getCurrent()->executeCommand($role)[0] : $number) . "\n";
    } catch (Exception $error) {
        echo "error {$error->getMessage()}\n";
    }
    usleep(20000);
}
