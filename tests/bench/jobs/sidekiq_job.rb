require 'sidekiq'
class Add
  include Sidekiq::Worker
  def perform(a, b) = Sidekiq.redis { |r| r.incrby('sum', a + b) }
end
Sidekiq.logger.level = Logger::WARN
