# createuser, dropuser and createdb. cluster.pl has what is refused.
install_client()
{
	require_packages postgresql-15
}

run_client()
{
	local ports

	read -ra ports <<<"$CLIENT_PORTS"
	with_several_writers read_consistency=strong write_consistency=applied_quorum
	step 'createuser' createuser kim
	step 'another one' createuser -p "${ports[1]}" --role kim guest
	step 'dropuser' dropuser -p "${ports[2]}" guest
	step 'one is left' returns kim "SELECT rolname FROM pg_roles WHERE rolname IN ('kim', 'guest')"
	step 'createdb' createdb other
	step 'dropdb' dropdb other
}
