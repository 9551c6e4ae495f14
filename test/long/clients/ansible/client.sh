# shellcheck disable=SC2154 # driver.sh sets $cache and $here
# Ansible's collection community.postgresql, whose modules connect to the database "postgres" unless a task names another.
install_client()
{
	require_packages ansible-core python3-psycopg2
	need_files_of ansible
}

# play NAME PLAYBOOK: each task is a test. Its name says whether the task has changed something, which has to be as on a plain server.
play()
{
	ANSIBLE_COLLECTIONS_PATH=$cache/ansible/usr/lib/python3/dist-packages ANSIBLE_PIPELINING=1 ANSIBLE_LOCAL_TEMP=$PWD/tmp ANSIBLE_REMOTE_TEMP=$PWD/tmp \
		ansible-playbook --inventory localhost, --connection local --extra-vars ansible_python_interpreter=/usr/bin/python3 "$here/$2" </dev/null 2>&1 |
		awk -v run="$1" '{ print "# " $0 }
			/^TASK \[/ { task = $0; gsub(/^TASK \[|\] \*+$/, "", task) }
			/^(ok|changed): / { print "ok " run ": " task ", " ($1 == "ok:" ? "unchanged" : "changed") }
			/^(fatal|failed): / { print "not ok " run ": " task " # " $0 }'
}

follow_guide()
{
	play 'first run' provision.yml
	outage kill
	play 'second run' provision.yml | tee second.out
	step 'the second run has changed nothing' grep -q ' changed=0 ' second.out
	outage move
	play 'retirement' retire.yml
}
