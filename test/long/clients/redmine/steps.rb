# What users of Redmine do, through its models. Each step connects to the next member.
PORTS = ENV['CLIENT_PORTS'].split.cycle
CONFIG = ActiveRecord::Base.connection_db_config.configuration_hash

def step(name)
  ActiveRecord::Base.establish_connection(CONFIG.merge(port: PORTS.next))
  puts yield ? "ok #{name}" : "not ok #{name} # false"
rescue StandardError => e
  puts "not ok #{name} # #{e.message.lines.first}"
end

def project
  Project.find('shop')
end

def new_issue(subject, more = {})
  Issue.create!(project: project, tracker: Tracker.first, author: User.current, subject: subject, **more)
end

Setting.notified_events = []
User.current = User.find_by!(admin: true)

step('a project') { Project.create!(name: 'Shop', identifier: 'shop') }
step('a subproject') { Project.create!(name: 'Till', identifier: 'till', parent: project) }
step('a user') { User.create!(login: 'kim', firstname: 'Kim', lastname: 'Test', mail: 'kim@example.org', password: 'long enough') }
step('a membership') { Member.create!(project: project, user: User.find_by!(login: 'kim'), roles: [Role.givable.first]) }
step('a login') { User.try_to_login('kim', 'long enough') }
step('an issue') { new_issue('Open the shop') }
3.times { |n| step('a subtask') { new_issue("Shelf #{n}", parent_issue_id: Issue.first.id) } }
step('a note') { Issue.last.then { |issue| issue.init_journal(User.current, 'half done') && issue.update!(done_ratio: 60) } }
step('the parent follows') { Issue.first.then { |issue| issue.done_ratio == 20 && issue.descendants.count == 3 } }
step('time') { TimeEntry.create!(issue: Issue.last, user: User.current, author: User.current, hours: 2, spent_on: Date.today, activity: TimeEntryActivity.first) }
step('a wiki page') { WikiPage.new(wiki: project.wiki, title: 'Start').save_with_content(WikiContent.new(text: 'Welcome', author: User.current)) }
step('search') { Redmine::Search::Fetcher.new('shelf', User.current, ['issues'], nil).result_count == 3 }
step('deleting the project') { project.destroy && Issue.count.zero? && Project.count.zero? }
