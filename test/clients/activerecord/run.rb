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
Minitest.run(%w[--seed 1])
exit!(0)
