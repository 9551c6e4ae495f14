# run.rb FILE... - runs these tests, always in the same order, and reports as driver.sh says.
require "logger"
require "minitest"

class LineReporter < Minitest::AbstractReporter
  def record(result)
    name = "#{result.klass}.#{result.name}"
    return if result.skipped?
    puts result.passed? ? "\nok #{name}" : "\nnot ok #{name} # #{result.failure.message.split.join(" ")[0, 300]}"
  end
end

def Minitest.plugin_lines_init(_options) = reporter << LineReporter.new
Minitest.extensions << "lines"

$stdout.sync = true
ARGV.each { |file| require File.expand_path(file) }
if ENV["DEAL"]
  # Each member has OIDs of its own, and this version keeps them when it connects again.
  ActiveRecord::ConnectionAdapters::PostgreSQLAdapter.prepend(Module.new { def reconnect! = super.tap { reload_type_map } })
end
Minitest.run(%w[--seed 1])
exit!(0)
