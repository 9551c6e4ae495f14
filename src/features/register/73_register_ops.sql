-- The operations that a register remembers, so that one that is repeated counts once. They
-- are accepted together with its value (74_register.sql).
--
-- They are an array of arrays, the rows of _register_ops(). A register that version 1.0 has written
-- last has an object instead, with the last 16 and the version that each has made. Operations that
-- their callers have named are kept apart from those named here, which are many and
-- seldom repeated.

CREATE FUNCTION quorum._register_op_is_named(op text) RETURNS boolean
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN NOT starts_with(op, 'pg_');

CREATE FUNCTION quorum._register_op_id(op text) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE
RETURN left(encode(sha256(convert_to(op, getdatabaseencoding())), 'base64'), 20);

-- As _tag_owner(), by what is committed now: registers are not part of the calling transaction.
CREATE FUNCTION quorum._register_role(tag name) RETURNS name
AS 'MODULE_PATHNAME', 'quorum_register_role' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

-- Does that answer come from a change of the calling transaction, which may be rolled back?
CREATE FUNCTION quorum._register_tag_is_passing(tag name) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_register_tag_is_passing' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._register_tag_is_passing(name) FROM PUBLIC;

-- n counts on when the register is deleted, while versions begin again. A row without an id has
-- the highest n and version among the forgotten operations of its kind. The tag of its caller
-- follows the 20 characters of a named operation's id, unless version 1.1 has stored it.
CREATE FUNCTION quorum._register_ops(ops jsonb)
RETURNS TABLE (n bigint, named boolean, id text, version bigint, value_hash bigint)
LANGUAGE sql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (e->0)::bigint, (e->1)::boolean, e->>2, (e->3)::bigint, (e->>4)::bigint
	FROM jsonb_array_elements(CASE jsonb_typeof(ops) WHEN 'array' THEN ops END) e
	UNION ALL
	SELECT v::bigint, quorum._register_op_is_named(k), quorum._register_op_id(k), v::bigint, NULL
	FROM jsonb_each(CASE jsonb_typeof(ops) WHEN 'object' THEN ops END) e(k, v)
	UNION ALL
	SELECT min(v::bigint) - 1, kind, NULL, min(v::bigint) - 1, NULL
	FROM jsonb_each(CASE jsonb_typeof(ops) WHEN 'object' THEN ops END) e(k, v), (VALUES (true), (false)) kinds(kind)
	GROUP BY kind
$$;

-- What is known of one operation: n, version and value_hash if it is remembered. Those since the register's
-- creation, as many as its version says, count for all who may change it. Earlier ones count only for their own role.
-- The defaults, here and below, stay because CREATE OR REPLACE cannot remove one.
CREATE FUNCTION quorum._register_recall(ops jsonb, op text, caller name DEFAULT NULL, current_version bigint DEFAULT NULL,
	OUT n bigint, OUT version bigint, OUT value_hash bigint, OUT last_n bigint, OUT forgotten_n bigint, OUT forgotten_version bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	wanted text := quorum._register_op_id(op);
	kind boolean := quorum._register_op_is_named(op);
	is_known boolean;
BEGIN
	SELECT coalesce(max(o.n), 0), bool_or(left(id, 20) = wanted),
		coalesce(max(o.n) FILTER (WHERE id IS NULL AND named = kind), 0),
		coalesce(max(o.version) FILTER (WHERE id IS NULL AND named = kind), 0)
	INTO last_n, is_known, forgotten_n, forgotten_version
	FROM quorum._register_ops(ops) o;
	IF is_known THEN
		SELECT o.n, o.version, o.value_hash INTO n, version, value_hash
		FROM quorum._register_ops(ops) o, substr(id, 21) tag
		WHERE CASE WHEN left(id, 20) = wanted
			THEN o.n > last_n - current_version OR tag IN ('', caller::text) OR quorum._register_role(tag) = quorum._register_role(caller) END
		ORDER BY o.n LIMIT 1;
	END IF;
END
$$;

-- Adds an operation. For a deletion, version is the one that would have come next.
CREATE FUNCTION quorum._register_remember(ops jsonb, op text, n bigint, version bigint, value_hash bigint, caller name DEFAULT '') RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	kind boolean := quorum._register_op_is_named(op);
	new_id text := quorum._register_op_id(op);
BEGIN
	IF kind THEN
		new_id := new_id || caller;
	END IF;
	RETURN (
		WITH o AS (
			SELECT *, id IS NOT NULL
				AND row_number() OVER (PARTITION BY named ORDER BY n DESC) <= CASE WHEN named THEN 256 ELSE 64 END AS stays
			FROM (SELECT * FROM quorum._register_ops(ops)
				UNION ALL SELECT $3, kind, new_id, $4, CASE WHEN kind THEN $5 END) o)
		SELECT jsonb_agg(entry) FROM (
			SELECT jsonb_build_array(n, named, id, version, value_hash) FROM o WHERE stays
			UNION ALL
			SELECT jsonb_build_array(max(n), named, NULL, max(version)) FROM o WHERE NOT stays GROUP BY named) e(entry));
END
$$;

CREATE FUNCTION quorum._register_report_forgotten(name text, op text, state text) RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RAISE EXCEPTION USING ERRCODE = state,
		MESSAGE = format('whether operation "%s" has changed register "%s" is unknown', op, name),
		DETAIL = 'The register has been changed too often since to remember it.',
		HINT = 'Read it with quorum.register_get(), and go on from its current version.';
END
$$;

-- Can the row of a deleted register go? Its named operations may be repeated for an hour.
CREATE FUNCTION quorum._register_is_obsolete(promised quorum.hlc, ops jsonb, before timestamptz) RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE
RETURN quorum.hlc_physical(promised) < before - CASE
	WHEN EXISTS (SELECT FROM quorum._register_ops(ops) WHERE named AND n > 0) THEN interval '1 hour' ELSE interval '0' END;
