-- Paxos registers: values that stay readable and writable while the cluster has no
-- leader (doc/registers.md has the algorithm with the code that does each part)

-- What this member, as an acceptor, has promised and accepted. Its own: no entry of the
-- log changes it, and table sync leaves it out. A copy of a data directory gets another
-- node_id, and so has promised nothing.
CREATE TABLE quorum.register (
	node_id bigint,
	name text COLLATE "C",
	promised quorum.hlc NOT NULL,	-- no ballot below it is accepted any more
	accepted quorum.hlc,			-- the ballot at which value was accepted; NULL: none yet
	owner name NOT NULL,			-- the role that has set it first; until then, that has asked for a promise
	value jsonb,
	version bigint NOT NULL DEFAULT 0,
	ops jsonb NOT NULL DEFAULT '{}',	-- the last 16 operations: which version each of them made
	PRIMARY KEY (node_id, name)
);
REVOKE ALL ON quorum.register FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.register');

-- Whose majority counts: node_ids of the voters. While they change there are two sets, and
-- a round needs a majority of each. A replicated table, so all members pass through the
-- same versions; an acceptor takes part only in rounds of the version that it has applied.
CREATE TABLE quorum.register_config (
	id integer PRIMARY KEY DEFAULT 1 CHECK (id = 1),
	cluster_id uuid NOT NULL,
	version bigint NOT NULL,
	old_voters bigint[] NOT NULL,
	new_voters bigint[] NOT NULL
);
REVOKE ALL ON quorum.register_config FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum.register_config', 4);

CREATE VIEW quorum.registers AS
SELECT name, owner, value, version, hlc_physical(accepted) AS accepted_at
FROM quorum.register WHERE node_id = (SELECT s.node_id FROM quorum.status s) AND version > 0;

--
-- The acceptor. Called on each voter over a connection of its own, in a transaction
-- that is flushed before the answer goes out (quorum._ask_acceptors).
--

-- The lock keeps the next version from being applied before this transaction has ended:
-- so once a majority has applied it, no round of the former one can still succeed.
CREATE FUNCTION quorum._register_config_is(config bigint) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT version = config FROM quorum.register_config FOR SHARE
$$;

-- What was accepted here, without a promise.
CREATE FUNCTION quorum._register_read(name text, config bigint, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT c.version = config, s.node_id, coalesce(to_jsonb(r), '{"accepted": null, "value": null, "version": 0}')
	FROM quorum.register_config c, quorum.status s LEFT JOIN quorum.register r ON r.node_id = s.node_id AND r.name = $1
$$;

-- Phase 1: promise to accept nothing below this ballot, and say what was accepted before.
CREATE FUNCTION quorum._register_prepare(name text, ballot quorum.hlc, config bigint, caller name,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	r quorum.register;
BEGIN
	SELECT s.node_id INTO $6 FROM quorum.status s;
	PERFORM quorum.hlc_observe(ballot);
	ok := quorum._register_config_is(config);
	IF ok THEN
		INSERT INTO quorum.register AS x (node_id, name, promised, owner) VALUES ($6, $1, ballot, caller)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot WHERE x.promised OPERATOR(quorum.<) ballot;
		ok := FOUND;
		SELECT * INTO r FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1;
		state := to_jsonb(r);
	END IF;
END
$$;

-- Phase 2: accept the value, unless a higher ballot was promised meanwhile.
CREATE FUNCTION quorum._register_accept(name text, ballot quorum.hlc, config bigint, owner name, value jsonb, version bigint, ops jsonb,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	SELECT s.node_id INTO $9 FROM quorum.status s;
	ok := quorum._register_config_is(config);
	IF ok THEN
		INSERT INTO quorum.register AS x VALUES ($9, $1, ballot, ballot, $4, $5, $6, $7)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot, accepted = ballot, owner = $4, value = $5, version = $6, ops = $7
			WHERE x.promised OPERATOR(quorum.<=) ballot;
		ok := FOUND;
	END IF;
END
$$;

--
-- The proposer
--

-- The same question to all voters; returns as soon as a majority of both sets has said
-- yes, or no session can any more. The rows of those who said yes; granted: a majority did.
CREATE FUNCTION quorum._ask_acceptors(question text, old_voters bigint[], new_voters bigint[],
	OUT granted boolean, OUT states jsonb[])
AS 'MODULE_PATHNAME', 'quorum_ask_acceptors' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._query_self(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_query_self' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- A register that this acceptor does not have takes room on all of them permanently, whether it
-- is set in the end or not. So the quota counts before the first promise.
CREATE FUNCTION quorum._register_check_quota(name text, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	in_all bigint;
	mine bigint;
BEGIN
	IF EXISTS (SELECT FROM quorum.register r JOIN quorum.status USING (node_id) WHERE r.name = $1) THEN
		RETURN;
	END IF;
	SELECT count(*), count(*) FILTER (WHERE owner = caller) INTO in_all, mine FROM quorum.register JOIN quorum.status USING (node_id);
	IF in_all >= 10000 OR mine >= 1000 AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = caller) THEN
		RAISE program_limit_exceeded USING MESSAGE = 'too many registers',
			DETAIL = format('There are %s, of 10000, and %s of role "%s", of 1000.', in_all, mine, caller),
			HINT = 'Use those that there are: view quorum.registers has them.';
	END IF;
END
$$;

-- Only its owner changes a register, members of that role, and quorum_admin.
CREATE FUNCTION quorum._register_check_owner(name text, owner name, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname IN (owner, 'quorum_admin') AND pg_has_role(caller, oid, 'USAGE')) THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for register "%s"', name),
			DETAIL = format('It belongs to role "%s".', owner);
	END IF;
END
$$;

-- One operation on a register. expected: the version that it must have, NULL: any; change:
-- false for a read. Runs until it is decided, or no majority answers.
CREATE FUNCTION quorum._register_operate(name text, expected bigint, new_value jsonb, op text, change boolean, caller name,
	OUT applied boolean, OUT value jsonb, OUT version bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	config quorum.register_config;
	ballot quorum.hlc;
	answer record;
	best jsonb;
	ops jsonb;
	owner name;
	in_doubt boolean := false;		-- a value of ours may have been accepted by some
	until timestamptz := clock_timestamp() + interval '10 s';
	attempt integer := 0;
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a register must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a register must have 1 to 1024 bytes';
	ELSIF octet_length(new_value::text) > 65536 OR octet_length(op) > 1024 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'a register holds 64 kB at most, and the name of an operation has 1024 bytes';
	ELSIF change THEN
		op := coalesce(op, gen_random_uuid()::text);
		PERFORM quorum._register_check_quota(name, caller);
	END IF;
	LOOP
		config := quorum._register_config_now();
		IF NOT change THEN
			-- a majority that has accepted the same is a value that was chosen, and none that was
			-- chosen before is missing there: no ballot is needed, and nothing is written
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_read(%L, %s)', name, config.version),
				config.old_voters, config.new_voters);
			IF answer.granted AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				value := nullif(answer.states[1]->'value', 'null'); version := answer.states[1]->'version';
				RETURN;
			END IF;
		END IF;
		ballot := quorum.hlc_now();
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', name, ballot, config.version, caller),
			config.old_voters, config.new_voters);
		IF answer.granted THEN
			-- what was accepted last may have been chosen, and has to stay
			SELECT s INTO best FROM unnest(answer.states) s ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1;
			value := nullif(best->'value', 'null'); version := best->'version'; ops := best->'ops';
			owner := CASE WHEN version > 0 THEN best->>'owner' ELSE caller END;
			IF change THEN
				PERFORM quorum._register_check_owner(name, owner, caller);
			END IF;
			applied := change AND ops ? op;
			IF applied THEN
				version := ops->op;			-- done by an earlier attempt
			ELSIF change AND version = coalesce(expected, version) THEN
				applied := true; value := new_value; version := version + 1;
				ops := (SELECT coalesce(jsonb_object_agg(k, v), '{}') FROM
					(SELECT k, v FROM jsonb_each(ops) AS e(k, v) ORDER BY v::bigint DESC LIMIT 15) e) || jsonb_build_object(op, version);
				best := NULL;
			END IF;
			-- nothing is new, and a majority has it already: chosen
			IF best IS NOT NULL AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				RETURN;
			END IF;
			in_doubt := in_doubt OR best IS NULL;
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, %L, %s, %L)',
				name, ballot, config.version, owner, coalesce(best->'value', new_value), coalesce(best->'version', to_jsonb(version)), ops),
				config.old_voters, config.new_voters);
			IF answer.granted THEN
				RETURN;
			END IF;
		END IF;
		IF clock_timestamp() > until THEN
			IF in_doubt THEN
				RAISE EXCEPTION USING ERRCODE = 'statement_completion_unknown',
					MESSAGE = format('whether register "%s" was changed is unknown', name),
					DETAIL = 'No majority of the voting members has answered.',
					HINT = format('Repeat it with op => %L: it counts once.', op);
			END IF;
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'no majority of the voting members answers',
				DETAIL = 'Nothing was changed.';
		END IF;
		-- another proposer was first: let it finish
		attempt := attempt + 1;
		PERFORM pg_sleep(random() * least(0.002 * attempt, 0.1));
	END LOOP;
END
$$;

-- The set of voters as this member has applied it. The first operation of all makes it.
CREATE FUNCTION quorum._register_config_now() RETURNS quorum.register_config
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
BEGIN
	SELECT * INTO config FROM quorum.register_config;
	IF NOT FOUND THEN
		PERFORM quorum._query_self('SELECT quorum._register_reconfigure()');
		SELECT * INTO config FROM quorum.register_config;
		IF NOT FOUND THEN
			RAISE serialization_failure USING MESSAGE = 'registers were set up after this transaction''s snapshot', HINT = 'Retry.';
		END IF;
	END IF;
	RETURN config;
END
$$;

-- Follows changes of the voters, one transaction a step: (1) both sets count, (2) every
-- register is accepted by majorities of both, (3) the new set alone counts. True: a step was
-- made, and there may be another one. Called by the leader's scheduler.
CREATE FUNCTION quorum._register_reconfigure() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
	voters bigint[] := (SELECT array_agg(node_id ORDER BY node_id) FROM quorum.members WHERE is_voter);
	cluster uuid := (SELECT cluster_id FROM quorum.status);
	name text;
	answer record;
BEGIN
	-- not locked: the acceptor on this member has to read it, too
	SELECT * INTO config FROM quorum.register_config;
	IF NOT FOUND THEN
		INSERT INTO quorum.register_config VALUES (1, cluster, 1, voters, voters) ON CONFLICT DO NOTHING;
		RETURN true;
	ELSIF config.cluster_id <> cluster THEN		-- force_new_cluster: the others are gone
		UPDATE quorum.register_config SET cluster_id = cluster, version = version + 1, old_voters = voters, new_voters = voters
		WHERE version = config.version;
		RETURN true;
	ELSIF config.old_voters <> config.new_voters THEN
		answer := quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(name) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
			config.old_voters, config.new_voters);
		IF NOT answer.granted THEN
			RETURN false;
		END IF;
		-- a read under both sets; the name ' ' shows that majorities have applied this version
		FOR name IN SELECT DISTINCT n FROM unnest(answer.states || jsonb '[" "]') s, jsonb_array_elements_text(s) n WHERE n IS NOT NULL LOOP
			PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user);
		END LOOP;
		UPDATE quorum.register_config SET version = version + 1, old_voters = new_voters WHERE version = config.version;
		RETURN true;
	ELSIF config.new_voters <> voters THEN
		UPDATE quorum.register_config SET version = version + 1, new_voters = voters WHERE version = config.version;
		RETURN true;
	END IF;
	RETURN false;
END
$$;

--
-- What users call
--

-- linearizable
CREATE FUNCTION quorum.register_get(name text, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_get' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum.register_set(name text, value jsonb) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_register_set' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- compare and set. The same op again counts once.
CREATE FUNCTION quorum.register_cas(name text, expected_version bigint, new_value jsonb, op text DEFAULT NULL,
	OUT applied boolean, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_cas' LANGUAGE C VOLATILE PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._register_config_is(bigint), quorum._register_read(text, bigint),
	quorum._register_prepare(text, quorum.hlc, bigint, name),
	quorum._register_accept(text, quorum.hlc, bigint, name, jsonb, bigint, jsonb), quorum._ask_acceptors(text, bigint[], bigint[]),
	quorum._query_self(text), quorum._register_operate(text, bigint, jsonb, text, boolean, name), quorum._register_config_now(),
	quorum._register_reconfigure() FROM PUBLIC;
GRANT SELECT ON quorum.registers TO PUBLIC;
