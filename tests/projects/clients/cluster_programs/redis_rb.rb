# A cluster client with redis-rb. From version 5 on, that is the gem redis-clustering.
require 'openssl'
require 'redis'

$stdout.sync = true
mode, *seeds = ARGV
has_tls = !ENV['TLS'].empty?
nodes = seeds.map { |seed| "#{has_tls ? 'rediss' : 'redis'}://#{seed}" }
options = { password: ENV['PASSWORD'], replica: mode == 'replicas' }
if has_tls
  cert = OpenSSL::X509::Certificate.new(File.read('client.crt'))
  options[:ssl_params] = { ca_file: 'ca.crt', cert: cert, key: OpenSSL::PKey.read(File.read('client.key')) }
end
client = if Redis::VERSION < '5'
           Redis.new(cluster: nodes, **options)
         else
           require 'redis-clustering'
           Redis::Cluster.new(nodes: nodes, **options)
         end
client.ping

puts 'ready'
$stdin.each_line do |line|
  request, key = line.split
  reply = case request
          when 'get', 'pipeline' then client.get(key)
          when 'incr' then client.incr(key)
          when 'scan' then client.scan_each(match: key, count: 1000).to_a.uniq.size
          end
  puts "+#{reply}"
rescue StandardError => e
  puts "-#{e.class}: #{e.message}".tr("\n", ' ')
end
