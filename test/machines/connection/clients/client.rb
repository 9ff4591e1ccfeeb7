# client.rb DATABASE_YML QUERY. clients.ts describes the output.
require 'active_record'
require 'active_support/configuration_file'

settings, query = ARGV
ActiveRecord::Base.establish_connection(ActiveSupport::ConfigurationFile.parse(settings).fetch('production'))
$stdout.sync = true
loop do
  start = Process.clock_gettime(Process::CLOCK_MONOTONIC, :millisecond)
  answer = begin
    ActiveRecord::Base.connection_pool.with_connection do |connection|
      connection.select_value(Arel.sql("#{query} WHERE 1 = ?", 1))
    end
  rescue ActiveRecord::ActiveRecordError => error
    "failed: #{error.message.inspect}"
  end
  puts "#{Process.clock_gettime(Process::CLOCK_MONOTONIC, :millisecond) - start} ms: #{answer}"
  sleep 0.3
end
