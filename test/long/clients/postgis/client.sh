# PostGIS: geometries, rasters and topologies.
install_client()
{
	require_packages postgresql-15-postgis-3 postgresql-15-postgis-3-scripts
}

run_client()
{
	local ports

	read -ra ports <<<"$CLIENT_PORTS"
	with_several_writers write_consistency=applied_quorum read_consistency=strong
	step 'create extension' sql -c 'CREATE EXTENSION postgis_topology CASCADE' -c 'CREATE EXTENSION postgis_raster'
	step 'geometries' sql -c 'CREATE TABLE place (id serial PRIMARY KEY, at geometry(Point, 4326), tile raster)' -c 'CREATE INDEX ON place USING gist (at)' \
		-c "INSERT INTO place (at, tile) SELECT ST_Point(g, g, 4326), ST_AddBand(ST_MakeEmptyRaster(2, 2, 0, 0, 1), '8BUI'::text, g)
			FROM generate_series(1, 50) g" \
		-c "INSERT INTO spatial_ref_sys SELECT 990000, 'own', 1, srtext, proj4text FROM spatial_ref_sys WHERE srid = 3857"
	export PGPORT=${ports[1]}
	step 'a query on another member' returns '3|9' \
		'SELECT count(ST_Transform(at, 990000)), sum(ST_Value(tile, 1, 1)) FROM place WHERE at && ST_MakeEnvelope(1.5, 1.5, 4.5, 4.5, 4326)'
	step 'the search path' returns "\"\$user\", public, topology" 'SHOW search_path'
	step 'a topology' sql -c "SELECT CreateTopology('roads')" -c "SELECT TopoGeo_AddLineString('roads', 'LINESTRING(0 0, 2 2)')"
	export PGPORT=${ports[2]}
	step 'edited on a third member' sql -c "SELECT TopoGeo_AddLineString('roads', 'LINESTRING(0 2, 2 0)')"
	step 'it is valid' returns '4|0' "SELECT count(*), (SELECT count(*) FROM ValidateTopology('roads')) FROM roads.edge"
}
