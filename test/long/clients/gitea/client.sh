# shellcheck disable=SC2154 # driver.sh sets $cache and $here
# Gitea: its set-up, and requests to its API, some of them side by side. It contacts nothing but the database.
install_client()
{
	need_conda env gitea=1.25
}

gitea=("$cache/env/bin/gitea" --work-path "$PWD" --config "$PWD/app.ini")

start_gitea()
{
	http=$(free_port)
	printf '%s\n' '[database]' DB_TYPE=postgres "HOST=$PGHOST:$PGPORT" "NAME=$PGDATABASE" "USER=$PGUSER" "PASSWD=${PGPASSWORD:-}" \
		'[server]' HTTP_ADDR=127.0.0.1 "HTTP_PORT=$http" DISABLE_SSH=true OFFLINE_MODE=true '[security]' INSTALL_LOCK=true \
		'[cron.update_checker]' ENABLED=false '[actions]' ENABLED=false '[mirror]' ENABLED=false '[indexer]' ISSUE_INDEXER_TYPE=db \
		'[log]' LEVEL=Warn >app.ini
	"${gitea[@]}" web &
	# It creates its tables first.
	until curl -fs --noproxy '*' -o /dev/null "http://127.0.0.1:$http/api/healthz"; do
		kill -0 $!
		sleep 1
	done
	token=$("${gitea[@]}" admin user create --username kim --random-password --email kim@example.org --must-change-password=false \
		--access-token --access-token-scopes all | grep -oE '[0-9a-f]{40}')
	step 'a user' api GET user
	step 'a repository' api POST user/repos '{"name": "shop"}'
}

# api METHOD PATH [JSON]
api()
{
	curl -fsS --noproxy '*' -X "$1" -H "Authorization: token $token" ${3:+--json "$3"} "http://127.0.0.1:$http/api/v1/$2"
}

# shows PATH KEY NUMBER
shows()
{
	diff <(echo "\"$2\":$3") <(api GET "$1" | grep -oE "\"$2\":[0-9]+")
}

# The command, twelve times at once, with {} as 1 to 12.
side_by_side()
{
	local n pids=() status=0

	for n in {1..12}; do
		"${@//\{\}/$n}" >/dev/null &
		pids+=($!)
	done
	for n in "${pids[@]}"; do
		wait "$n" || status=1
	done
	return $status
}

run_client()
{
	local shop=repos/kim/shop

	start_gitea
	step 'a commit' api POST $shop/contents/README '{"content": "U2hvcAo="}'
	step 'its branch' eventually api GET $shop/branches/main
	step 'issues side by side' side_by_side api POST $shop/issues '{"title": "Shelf {}"}'
	step 'they are numbered without gaps' side_by_side shows "$shop/issues/{}" number '{}'
	step 'comments side by side' side_by_side api POST $shop/issues/1/comments '{"body": "Note {}"}'
	step 'all are stored' returns 12 "SELECT count(*) FROM comment WHERE content LIKE 'Note %'"
	step 'closing an issue' api PATCH $shop/issues/1 '{"state": "closed"}'
	step 'the others are open' shows $shop open_issues_count 11
}

new_issue()
{
	api POST repos/kim/shop/issues "{\"title\": \"$1\"}"
}

keep_working()
{
	start_gitea
	repeat_work new_issue
}

stored_work()
{
	sql -c 'SELECT name FROM issue ORDER BY id'
}
