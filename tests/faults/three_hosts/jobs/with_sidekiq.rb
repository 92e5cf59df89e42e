# Jobs through Sidekiq.
exec('sidekiq', '-r', './with_sidekiq.rb', '-c', '5') if ARGV == ['work']
require 'sidekiq'

sentinels = ENV['SENTINELS'].split.map { |place| %i[host port].zip(place.split(':')).to_h }
redis = { url: 'redis://mymaster/0', sentinels: sentinels, role: :master }
Sidekiq.configure_client { |config| config.redis = redis }
Sidekiq.configure_server { |config| config.redis = redis }

class Job
  include Sidekiq::Worker
  def perform(number) = File.write(ENV['DONE'], "#{number}\n", mode: 'a')
end

unless Sidekiq.server?
  $stdout.sync = true
  (0..).each do |number|
    Job.perform_async(number)
    puts number
    sleep 0.01
  rescue StandardError
    sleep 0.1
  end
end
