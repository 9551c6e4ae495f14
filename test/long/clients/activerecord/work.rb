# Requests as Rails makes them: each takes a connection from the pool, which verifies it.
require 'active_record'

$stdout.sync = true
ActiveRecord::Base.establish_connection(adapter: 'postgresql')
ActiveRecord::Base.pluralize_table_names = false
ActiveRecord::Base.connection.create_table(:work) { |t| t.integer :n }
class Work < ActiveRecord::Base; end

(1..).each do |n|
  break if File.exist?('stop')

  Work.create!(n: n)
  puts Work.last.n == n ? "done #{n}" : "wrong last row after #{n}"
rescue StandardError => e
  puts "failed #{e.message.lines.first}"
ensure
  ActiveRecord::Base.clear_active_connections!
  sleep 0.3
end
