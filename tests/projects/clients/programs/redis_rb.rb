# Steps with redis-rb.
require 'redis'

$stdout.sync = true
way, *places = ARGV
sentinels = places.map { |place| { host: place.split(':')[0], port: place.split(':')[1].to_i } }
client = if way == 'endpoint'
           Redis.new(url: "redis://#{places[0]}/3")
         else
           Redis.new(name: 'mymaster', sentinels: sentinels, db: 3, role: way == 'replica' ? :replica : :master)
         end

(0..).each do |number|
  raise 'wrong values' unless client.mget('a', 'b') == %w[1 2]

  client.sadd(ENV['KEY'], number) unless way == 'replica'
  puts "ok #{way == 'replica' ? client.call('ROLE')[0] : number}"
rescue StandardError => e
  puts "error #{e.message}"
ensure
  sleep 0.02
end
