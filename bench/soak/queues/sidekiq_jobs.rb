# The jobs of a Sidekiq worker; run as a program, their producer. See ../test_job_queues.py.
require "sidekiq"

class Count
  include Sidekiq::Worker

  def perform(number)
    Sidekiq.redis { |redis| redis.hincrby("runs:sidekiq", number, 1) }
  end
end

redis = {url: "redis://127.0.0.1:#{ENV.fetch("QUEUE_PORT")}", timeout: 10, reconnect_attempts: 0}
if (ports = ENV["SENTINEL_PORTS"]) # see ../test_sentinel.py
  sentinels = ports.split.map { |port| {host: "127.0.0.1", port: Integer(port)} }
  redis = {url: "redis://mymaster", sentinels: sentinels}
end
Sidekiq.configure_client { |config| config.redis = redis.dup }
Sidekiq.configure_server { |config| config.redis = redis.dup }

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  $stdin.each_line do |line|
    number = Integer(line)
    (number % 10).zero? && !ports ? Count.perform_in(1, number) : Count.perform_async(number)
    puts number
  rescue Redis::BaseConnectionError
    raise unless ports
    sleep 0.05
    retry
  end
end
