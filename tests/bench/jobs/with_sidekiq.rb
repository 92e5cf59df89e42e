ENV['REDIS_URL'] = "redis://127.0.0.1:#{ENV['PORT']}/0"
require './sidekiq_job'
n = ENV['JOBS'].to_i
sum = -> { Sidekiq.redis { |r| r.get('sum').to_i } }
worker = spawn('sidekiq', '-r', './sidekiq_job.rb', '-c', '5', out: :err)
begin
  Add.perform_async(1, 0)
  (sleep 0.2; exit 1 if Process.wait(worker, Process::WNOHANG)) until sum.() == 1
  began = Time.now
  n.times { |i| Add.perform_async(i, 1) }
  sleep 0.05 until sum.() == 1 + n * (n + 1) / 2
  puts Time.now - began
ensure
  (Process.kill('KILL', worker); Process.wait(worker)) rescue nil
end
