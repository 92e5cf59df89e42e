# Steps with Perl's module Redis.
use strict;
use warnings;
use Redis;

$| = 1;
my ($way, @places) = @ARGV;
my @where = $way eq 'endpoint' ? (server => $places[0]) : (service => 'mymaster', sentinels => \@places);
my $client;

for (my $number = 0; ; $number++) {
    eval {
        $client //= Redis->new(@where, read_timeout => 1, on_connect => sub { $_[0]->select(3) });
        die 'wrong values' unless join(',', $client->mget('a', 'b')) eq '1,2';
        $client->sadd($ENV{KEY}, $number);
        print "ok $number\n";
    } or do {
        print "error $@\n";
        undef $client;
    };
    select undef, undef, undef, 0.02;
}
