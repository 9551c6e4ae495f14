# osm2pgsql: an import, whose connections share unlogged tables, and an update. The map is made up.
install_client()
{
	require_packages osm2pgsql postgresql-15-postgis-3 postgresql-15-postgis-3-scripts
}

# In OpenStreetMap's line format: 200 cafes, 100 streets between them, and a building.
map()
{
	local n

	for n in {1..200}; do
		echo "n$n v1 Tamenity=cafe,name=Cafe$n x13.$((400 + n)) y52.$((500 + n % 2))"
	done
	for n in {1..100}; do
		echo "w$n v1 Thighway=residential Nn$n,n$((n + 1))"
	done
	echo 'w101 v1 Tbuilding=yes Nn1,n2,n3,n1'
}

import()
{
	osm2pgsql --database "$PGDATABASE" --hstore --cache 10 --number-processes 2 "$@"
}

# has 'POINTS|LINES|POLYGONS'
has()
{
	returns "$1" 'SELECT count(*), (SELECT count(*) FROM planet_osm_line), (SELECT count(*) FROM planet_osm_polygon) FROM planet_osm_point'
}

run_client()
{
	map >map.opl
	printf '%s\n' 'n200 v2 dD' 'w1 v2 dD' 'w2 v2 dD' >change.opl
	step 'create extension' sql -c 'CREATE EXTENSION postgis' -c 'CREATE EXTENSION hstore'
	step 'an import' import map.opl
	step 'it has left its rows' has '200|100|1'
	step 'an import that can be updated' import --slim map.opl
	step 'that has left its rows' has '200|100|1'
	step 'an update' import --slim --append change.opl
	step 'the rows follow' has '199|98|1'
}
