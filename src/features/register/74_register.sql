-- Paxos registers: values that stay readable and writable while the cluster has no
-- leader (doc/internals/registers.md has the algorithm with the code that does each part)

-- What this member, as an acceptor, has promised and accepted. Its own: no entry of the
-- log changes it, and table sync leaves it out. A copy of a data directory gets another
-- node_id, and so has promised nothing.
CREATE TABLE quorum.register (
	node_id bigint,
	name text COLLATE "C",
	promised quorum.hlc NOT NULL,	-- no ballot below it is accepted any more
	accepted quorum.hlc,			-- the ballot at which value was accepted; NULL: none yet
	owner name NOT NULL,			-- the tag (38_role_tag.sql) of the role that has set it first; until then, that has asked for a promise
	value jsonb,
	version bigint NOT NULL DEFAULT 0,	-- 0: never set, or deleted
	ops jsonb NOT NULL DEFAULT '{}',	-- the last operations (73_register_ops.sql)
	-- unless true, it was created before version 1.4, and all roles may read it
	is_private boolean,
	PRIMARY KEY (node_id, name)
);
COMMENT ON TABLE quorum.register IS 'internal: what this member has promised and accepted for each register';
REVOKE ALL ON quorum.register FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.register');

-- A promise for all registers at once, which lets this acceptor forget those of deleted ones.
CREATE TABLE quorum.register_floor (
	node_id bigint PRIMARY KEY,
	promised timestamptz NOT NULL	-- no earlier ballot is accepted any more
);
COMMENT ON TABLE quorum.register_floor IS 'internal: this member''s promise for all registers at once';
REVOKE ALL ON quorum.register_floor FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.register_floor');

-- What the last purge has found. A disk that is set back can bring back a value whose deletion all
-- have forgotten; this tells it from a value that this acceptor has merely missed.
CREATE TABLE quorum._register_census (
	cluster_id uuid NOT NULL,
	node_id bigint NOT NULL,
	taken timestamptz NOT NULL,		-- the floor of all acceptors at the time
	partial text[] NOT NULL			-- registers that had a value on some acceptors, and not on all
);
COMMENT ON TABLE quorum._register_census IS 'internal: the registers that this member may have missed';
REVOKE ALL ON quorum._register_census FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._register_census');

-- Whose majority counts: node_ids of the voters. While they change there are two sets, and
-- a round needs a majority of the new one and half of the old one. A replicated table, so all members pass through the
-- same versions; an acceptor takes part only in rounds of the version that it has applied.
-- After quorum.force_new_cluster() it takes part in none until the ids are those of the new cluster.
CREATE TABLE quorum.register_config (
	id integer PRIMARY KEY DEFAULT 1 CHECK (id = 1),
	cluster_id uuid NOT NULL,
	version bigint NOT NULL,
	old_voters bigint[] NOT NULL,
	new_voters bigint[] NOT NULL
);
INSERT INTO quorum._compared_table VALUES ('register_config', '(version, old_voters, new_voters)');
COMMENT ON TABLE quorum.register_config IS 'internal: the members whose majority decides on registers';
REVOKE ALL ON quorum.register_config FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum.register_config', 4);

CREATE VIEW quorum.registers WITH (security_barrier) AS
SELECT name, role AS owner, value, version, hlc_physical(accepted) AS accepted_at
FROM quorum.register r, quorum._tag_owner(owner) role
WHERE node_id = (SELECT s.node_id FROM quorum.status s) AND version > 0 AND role IS NOT NULL
	AND (is_private IS NOT TRUE
		OR quorum._may_read(current_user, 'register', quorum._tag_hash(r.owner), name));
COMMENT ON VIEW quorum.registers IS 'the registers that you may read, '
	'as this member has last accepted them, which may be out of date';
COMMENT ON COLUMN quorum.registers.name IS 'name of the register';
COMMENT ON COLUMN quorum.registers.owner IS 'the role that set it first';
COMMENT ON COLUMN quorum.registers.value IS 'its value';
COMMENT ON COLUMN quorum.registers.version IS 'its version, from 1';
COMMENT ON COLUMN quorum.registers.accepted_at IS 'time of the ballot that wrote it';

--
-- The acceptor. Called on each voter over a connection of its own, in a transaction
-- that is flushed before the answer goes out (quorum._ask_acceptors).
--

-- The lock keeps the next version from being applied before this transaction has ended:
-- so once a majority has applied it, no round of the former one can still succeed.
CREATE FUNCTION quorum._register_config_is(config bigint) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT version = config AND cluster_id = (SELECT s.cluster_id FROM quorum.status s) FROM quorum.register_config FOR SHARE
$$;

-- The lock keeps the floor from rising before this transaction has ended.
CREATE FUNCTION quorum._register_is_recent(node_id bigint, ballot quorum.hlc) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum._private_lock('quorum.register', exclusive => false);
	RETURN NOT EXISTS (SELECT FROM quorum.register_floor f WHERE f.node_id = $1 AND f.promised > quorum.hlc_physical(ballot));
END
$$;

-- Why that role cannot have another register, as far as this acceptor knows; NULL if it can, or
-- if this one exists. A promise counts like a register. The rows of deleted ones have a quota of
-- their own, since they stay while a member is away.
CREATE FUNCTION quorum._register_excess(name text, caller name) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN in_all >= 10000 OR mine >= 1000 AND limited THEN
			format('There are %s, of 10000, and %s of role "%s", of 1000.', in_all, mine, quorum._tag_owner(caller))
		WHEN all_rows >= 100000 OR my_rows >= 10000 AND limited THEN
			'Deleted registers take room until all members have confirmed the deletion.' END
	FROM (
		SELECT count(*) FILTER (WHERE counts) AS in_all, count(*) FILTER (WHERE counts AND is_mine) AS mine,
			count(*) AS all_rows, count(*) FILTER (WHERE is_mine) AS my_rows,
			(SELECT rolsuper FROM pg_roles WHERE rolname = (SELECT quorum._tag_owner(caller))) IS NOT TRUE AS limited
		FROM quorum.register r, LATERAL (SELECT version > 0 OR accepted IS NULL OR accepted OPERATOR(quorum.<) promised,
			owner = caller OR owner IN (SELECT tag FROM quorum._retired_tag WHERE role = (SELECT quorum._tag_owner(caller)))) c(counts, is_mine)
		WHERE node_id = (SELECT node_id FROM quorum.status) AND r.name <> $1
			AND NOT EXISTS (SELECT FROM quorum.register x
				WHERE x.node_id = (SELECT node_id FROM quorum.status) AND x.name = $1 AND x.version > 0)) usage
$$;

-- What was accepted here, without a promise.
CREATE FUNCTION quorum._register_read(name text, config bigint, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT c.version = config AND c.cluster_id = s.cluster_id, s.node_id, coalesce(to_jsonb(r), '{"accepted": null, "value": null, "version": 0}')
	FROM quorum.register_config c, quorum.status s LEFT JOIN quorum.register r ON r.node_id = s.node_id AND r.name = $1
$$;

-- Phase 1: promise to accept nothing below this ballot, and say what was accepted before.
CREATE FUNCTION quorum._register_prepare(name text, ballot quorum.hlc, config bigint, caller name,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	r quorum.register;
	excess text;
BEGIN
	SELECT s.node_id INTO $6 FROM quorum.status s;
	PERFORM quorum.hlc_observe(ballot);
	ok := quorum._register_config_is(config) AND quorum._register_is_recent($6, ballot);
	IF ok THEN
		IF NOT EXISTS (SELECT FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1 AND x.version > 0) THEN
			LOCK quorum.register IN SHARE UPDATE EXCLUSIVE MODE;	-- new registers are counted one at a time
			excess := quorum._register_excess($1, caller);
		END IF;
		INSERT INTO quorum.register AS x (node_id, name, promised, owner) VALUES ($6, $1, ballot, caller)
		ON CONFLICT (node_id, name) DO UPDATE
		SET promised = ballot, owner = CASE x.version WHEN 0 THEN caller ELSE x.owner END
			WHERE x.promised OPERATOR(quorum.<) ballot;
		ok := FOUND;
		SELECT * INTO r FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1;
		state := to_jsonb(r) || jsonb_build_object('excess', excess, 'deleted_before', (
			SELECT max(taken) FROM quorum._register_census JOIN quorum.status USING (cluster_id, node_id) WHERE r.version = 0 AND $1 <> ALL (partial)));
	END IF;
END
$$;

-- Phase 2: accept the value, unless a higher ballot was promised meanwhile.
CREATE FUNCTION quorum._register_accept(name text, ballot quorum.hlc, config bigint, owner name, value jsonb, version bigint, ops jsonb,
	is_private boolean DEFAULT false, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	SELECT s.node_id INTO $10 FROM quorum.status s;
	ok := quorum._register_config_is(config) AND quorum._register_is_recent($10, ballot);
	IF ok THEN
		INSERT INTO quorum.register AS x VALUES ($10, $1, ballot, ballot, $4, $5, $6, $7, $8)
		ON CONFLICT (node_id, name) DO UPDATE SET promised = ballot, accepted = ballot, owner = $4,
			value = $5, version = $6, ops = $7, is_private = $8
			WHERE x.promised OPERATOR(quorum.<=) ballot;
		ok := FOUND;
	END IF;
END
$$;

-- Promise to accept no ballot from before that time, for any register. Says which registers have a
-- value here, and which have had neither a value nor a promise since then.
CREATE FUNCTION quorum._register_raise_floor(before timestamptz, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	SELECT true, s.node_id INTO ok, $3 FROM quorum.status s;
	PERFORM quorum._private_lock('quorum.register', exclusive => true);
	INSERT INTO quorum.register_floor AS f VALUES ($3, before)
	ON CONFLICT (node_id) DO UPDATE SET promised = greatest(f.promised, before);
	SELECT jsonb_build_object('set', coalesce(jsonb_agg(name) FILTER (WHERE version > 0), '[]'),
		'unset', coalesce(jsonb_agg(name) FILTER (WHERE version = 0 AND quorum.hlc_physical(promised) < before), '[]'))
	INTO state FROM quorum.register x WHERE x.node_id = $3;
END
$$;

-- The census holds only for the acceptors that were counted in it.
CREATE FUNCTION quorum._register_note_census(before timestamptz, counted bigint[], partial text[], OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH me AS (SELECT cluster_id, node_id FROM quorum.status JOIN quorum.register_floor USING (node_id) WHERE node_id = ANY (counted) AND promised = before),
	former AS (DELETE FROM quorum._register_census USING me)
	INSERT INTO quorum._register_census SELECT cluster_id, node_id, before, $3 FROM me RETURNING true, node_id, NULL::jsonb
$$;
REVOKE ALL ON FUNCTION quorum._register_note_census(timestamptz, bigint[], text[]) FROM PUBLIC;

CREATE FUNCTION quorum._register_forget(names text[], before timestamptz, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._private_lock('quorum.register', exclusive => false);
	DELETE FROM quorum.register WHERE name = ANY (names) AND version = 0 AND quorum._register_is_obsolete(promised, ops, before);
	SELECT true, node_id, NULL::jsonb FROM quorum.status
$$;

--
-- The proposer
--

-- The same question to all voters; returns as soon as enough of both sets have said yes,
-- or no session can any more. The rows of those who said yes; granted: there are enough.
CREATE FUNCTION quorum._ask_acceptors(question text, old_voters bigint[], new_voters bigint[],
	OUT granted boolean, OUT states jsonb[])
AS 'MODULE_PATHNAME', 'quorum_ask_acceptors' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The same, with that much time if it is more than the usual second.
CREATE FUNCTION quorum._ask_acceptors(question text, old_voters bigint[], new_voters bigint[], timeout_ms integer,
	OUT granted boolean, OUT states jsonb[])
AS 'MODULE_PATHNAME', 'quorum_ask_acceptors' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- A round that runs out of time closes its connections, and new ones are the slowest to answer.
-- So each gets as long as its operation has taken so far.
CREATE FUNCTION quorum._register_round_ms(began timestamptz, until timestamptz) RETURNS integer
LANGUAGE sql
RETURN 1000 * date_part('epoch', greatest(least(clock_timestamp() - began, until - clock_timestamp()), '0'));
REVOKE ALL ON FUNCTION quorum._ask_acceptors(text, bigint[], bigint[], integer), quorum._register_round_ms(timestamptz, timestamptz) FROM PUBLIC;

CREATE FUNCTION quorum._query_self(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_query_self' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._register_refuse(excess text) RETURNS void
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RAISE program_limit_exceeded USING MESSAGE = 'too many registers', DETAIL = excess,
		HINT = 'Remove some with quorum.register_delete(); view quorum.registers has them.';
END
$$;

-- Even a promise takes room on all acceptors, so the quota is checked once before any is asked for.
-- STABLE, to use the snapshot that it is called with: the latest, whatever the isolation level.
CREATE FUNCTION quorum._register_check_quota(name text, caller name) RETURNS void
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._register_refuse(quorum._register_excess(name, caller))
$$;

-- A set of voters for _ask_acceptors, padded so that it takes all members to make a majority.
CREATE FUNCTION quorum._register_everyone() RETURNS bigint[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT array_agg(node_id) || array_fill(0::bigint, ARRAY[count(*)::integer - 1]) FROM quorum.members
$$;

-- Only its owner changes a register, members of that role, and quorum_admin.
CREATE FUNCTION quorum._register_check_owner(name text, owner name, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	owner := quorum._register_role(owner);
	caller := quorum._register_role(caller);
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname IN (owner, 'quorum_admin') AND pg_has_role(caller, oid, 'USAGE')) THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for register "%s"', name),
			DETAIL = format('It belongs to role "%s".', owner);
	END IF;
END
$$;

-- state is what an acceptor has.
CREATE FUNCTION quorum._register_check_reader(name text, state jsonb, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	owner name := state->>'owner';
BEGIN
	IF state->'is_private' = 'true' AND state->'version' > '0' AND owner <> caller THEN
		IF (SELECT quorum._may_read(quorum._register_role(caller), 'register',
				quorum._tag_hash(owner), name)) IS NOT TRUE THEN
			RAISE insufficient_privilege USING
				MESSAGE = format('permission denied for register "%s"', name),
				DETAIL = format('It belongs to role "%s".', quorum._register_role(owner)),
				HINT = 'That role can share it with quorum.grant_read().';
		END IF;
	END IF;
END
$$;

-- The question of phase 2. Acceptors of 1.3 lack the last argument, and no register is private
-- while there is one.
CREATE FUNCTION quorum._register_accept_question(name text, ballot quorum.hlc, config bigint,
	owner name, value jsonb, version jsonb, ops jsonb, is_private boolean) RETURNS text
LANGUAGE sql STABLE
RETURN format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, %L, %s, %L%s)', name, ballot,
	config, owner, value, version::bigint, ops, CASE WHEN is_private THEN ', true' END);

-- An acceptor's state as it counts: a register that DROP OWNED has dropped is a deleted one.
CREATE FUNCTION quorum._register_unless_dropped(state jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._register_role((state->>'owner')::name) IS NULL THEN
		RETURN state || '{"value": null, "version": 0, "ops": {}}';
	END IF;
	RETURN state;
END
$$;

-- One operation on a register. expected: the version that it must have, NULL: any; change:
-- false for a read. special: 'delete' for that change, 'rewrite' for a read that has the value
-- accepted again in any case, 'hide' for one that makes the register private. Runs until it is
-- decided, or no majority answers. A plan has the values of its parameters, so the caller must
-- get none.
CREATE FUNCTION quorum._register_operate(name text, expected bigint, new_value jsonb, op text, change boolean, caller name,
	special text DEFAULT '', OUT applied boolean, OUT value jsonb, OUT version bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET debug_print_plan = off AS $$
#variable_conflict use_variable
DECLARE
	config quorum.register_config;
	ballot quorum.hlc;
	answer record;
	best jsonb;
	ops jsonb;
	owner name;
	is_private boolean;
	rewrites boolean := special IN ('rewrite', 'hide');
	excess text;
	question text;
	past record;
	value_hash bigint := jsonb_hash_extended(coalesce(new_value, 'null'), 0);
	may_be_repeated boolean := op IS NOT NULL;
	-- Retry loops repeat a call after any error of class 40. Without an op it would count twice.
	doubt_state text := CASE WHEN may_be_repeated THEN '40003' ELSE '08007' END;
	in_doubt boolean := false;		-- a value of ours may have been accepted by some,
	doubt_n bigint;					-- first as this operation of the register,
	doubt_version bigint;			-- and in place of this version
	began timestamptz := clock_timestamp();
	until timestamptz := began + interval '10 s';
	attempt_began timestamptz;
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a register must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a register must have 1 to 1024 bytes';
	ELSIF octet_length(new_value::text) > 65536 OR octet_length(op) > 1024 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'a register holds 64 kB at most, and the name of an operation has 1024 bytes';
	ELSIF new_value @? 'strict $.**{1001}' THEN		-- what just fits into the stack here could not be read again
		RAISE program_limit_exceeded USING MESSAGE = 'the value of a register can be nested 1000 levels deep at most';
	ELSIF change THEN
		op := coalesce(op, 'pg_' || gen_random_uuid());
	END IF;
	LOOP
		attempt_began := clock_timestamp();
		config := quorum._register_config_now();
		IF NOT change AND NOT rewrites OR special = 'delete' AND NOT in_doubt THEN
			-- a majority that has accepted the same is a value that was chosen, and none that was
			-- chosen before is missing there: no ballot is needed, and nothing is written
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_read(%L, %s)', name, config.version),
				config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
			IF answer.granted AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				best := quorum._register_unless_dropped(answer.states[1]);
				value := nullif(best->'value', 'null'); version := best->'version';
				applied := false;
				IF NOT change THEN
					PERFORM quorum._register_check_reader(name, best, caller);
					RETURN;
				ELSIF version = 0 THEN		-- there is nothing to delete
					past := quorum._register_recall(best->'ops', op, caller, version);
					applied := past.n IS NOT NULL;
					IF NOT applied AND may_be_repeated AND past.forgotten_version > coalesce(expected, 0) THEN
						PERFORM quorum._register_report_forgotten(name, op, doubt_state);
					ELSIF (past.value_hash <> value_hash) IS NOT TRUE THEN		-- or it is refused below
						RETURN;
					END IF;
				END IF;
			END IF;
		END IF;
		ballot := quorum.hlc_now();
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', name, ballot, config.version, caller),
			config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
		IF answer.granted THEN
			-- what was accepted last may have been chosen, and has to stay, unless it is known to have been purged
			SELECT s INTO best FROM unnest(answer.states) s
			WHERE s->'version' = '0' OR NOT EXISTS (SELECT FROM unnest(answer.states) other
				WHERE (other->>'deleted_before')::timestamptz > quorum.hlc_physical((s->>'accepted')::quorum.hlc))
			ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1;
			owner := best->>'owner';
			IF best->'version' > '0' AND quorum._register_tag_is_passing(owner) AND quorum._register_role(owner) IS NULL THEN
				RAISE object_in_use USING MESSAGE = format('register "%s" cannot be used in this transaction', name),
					DETAIL = 'The transaction has dropped it, and a rollback would not bring it back.', HINT = 'Commit it first.';
			END IF;
			best := quorum._register_unless_dropped(best);
			value := nullif(best->'value', 'null'); version := best->'version'; ops := best->'ops';
			owner := CASE WHEN version > 0 THEN best->>'owner' ELSE caller END;
			is_private := CASE WHEN version > 0 THEN best->'is_private' = 'true' OR special = 'hide'
				ELSE quorum._version_at_least('1.4') END;
			IF change OR special = 'hide' THEN
				PERFORM quorum._register_check_owner(name, owner, caller);
			ELSIF NOT rewrites THEN
				PERFORM quorum._register_check_reader(name, best, caller);
			END IF;
			past := quorum._register_recall(ops, op, caller, version);
			applied := change AND past.n IS NOT NULL;
			IF applied THEN		-- by an earlier attempt, whose value may have been replaced since
				IF past.value_hash <> value_hash THEN
					RAISE invalid_parameter_value USING
						MESSAGE = format('operation "%s" has set register "%s" to another value', op, name),
						DETAIL = format('It has made version %s.', past.version),
						HINT = 'Repeat an operation with the same arguments, and give a new one a new name.';
				ELSIF past.n < past.last_n AND special <> 'delete' THEN
					value := nullif(new_value, 'null');
				END IF;
				version := past.version;
			ELSIF past.forgotten_n >= doubt_n THEN
				PERFORM quorum._register_report_forgotten(name, op, doubt_state);
			ELSIF change AND version = coalesce(expected, version) AND (version > 0 OR special <> 'delete') THEN
				IF version = 0 AND NOT in_doubt THEN
					SELECT max(s->>'excess') INTO excess FROM unnest(answer.states) s;
				END IF;
				IF excess IS NOT NULL THEN		-- or the promise would go on counting
					PERFORM quorum._ask_acceptors(quorum._register_accept_question(name,
							ballot, config.version, owner, NULL, '0', ops, false),
						quorum._register_everyone(), quorum._register_everyone());
					PERFORM quorum._register_refuse(excess);
				END IF;
				doubt_n := least(doubt_n, past.last_n + 1); doubt_version := coalesce(doubt_version, version);
				ops := quorum._register_remember(ops, op, past.last_n + 1, version + 1, value_hash, caller);
				applied := true; value := new_value; version := CASE special WHEN 'delete' THEN 0 ELSE version + 1 END;
				best := NULL;
			ELSIF may_be_repeated AND past.forgotten_version > coalesce(expected, 0) THEN
				PERFORM quorum._register_report_forgotten(name, op, doubt_state);
			END IF;
			-- nothing is new, and a majority has it already: chosen
			IF best IS NOT NULL AND NOT rewrites
				AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				RETURN;
			END IF;
			in_doubt := in_doubt OR best IS NULL;
			question := quorum._register_accept_question(name, ballot, config.version, owner,
				coalesce(best->'value', new_value), coalesce(best->'version', to_jsonb(version)),
				ops, is_private);
			answer := quorum._ask_acceptors(question, config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
			IF answer.granted THEN
				IF special <> '' THEN		-- room is made only where it is accepted
					PERFORM quorum._ask_acceptors(question, quorum._register_everyone(), quorum._register_everyone());
				END IF;
				RETURN;
			END IF;
		END IF;
		IF clock_timestamp() > until THEN
			IF in_doubt THEN
				RAISE EXCEPTION USING ERRCODE = doubt_state,
					MESSAGE = format('whether register "%s" was changed is unknown', name),
					DETAIL = 'No majority of the voting members has answered.',
					HINT = CASE WHEN expected IS NULL AND special <> 'delete'
						THEN format('Repeat it by quorum.register_cas, with expected_version => %s and op => %L: it counts once.', doubt_version, op)
						ELSE format('Repeat it with op => %L: it counts once.', op) END;
			END IF;
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'no majority of the voting members answers',
				DETAIL = 'Nothing was changed.';
		END IF;
		PERFORM quorum._register_request_voters(config);
		-- Another proposer was first. The next ballot may make that proposer fail in turn, so the
		-- pause is long enough for several operations, however slow the disks and the network are.
		PERFORM pg_sleep(random() * least(0.002 + 16 * date_part('epoch', clock_timestamp() - attempt_began), 0.25));
	END LOOP;
END
$$;

-- The row as text, whatever the caller's snapshot: acceptors take no part in rounds of an older version.
CREATE FUNCTION quorum._register_latest_config() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_register_latest_config' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- The set of voters as this member has applied it. The first operation of all makes it.
CREATE FUNCTION quorum._register_config_now() RETURNS quorum.register_config
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config text := quorum._register_latest_config();
BEGIN
	IF config IS NULL THEN
		PERFORM quorum._query_self('SELECT quorum._register_adopt_voters()');
		config := quorum._register_latest_config();
	END IF;
	RETURN config::quorum.register_config;
END
$$;

-- Makes the cluster's voters count, unless they do or a change is under way. Reads no register.
CREATE FUNCTION quorum._register_adopt_voters() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	-- first, so that the voters are no older; not locked, since the acceptor on this member has to read it
	config quorum.register_config := (SELECT c FROM quorum.register_config c);
	voters bigint[] := (SELECT array_agg(node_id ORDER BY node_id) FROM quorum.members WHERE is_voter);
	cluster uuid := (SELECT cluster_id FROM quorum.status);
BEGIN
	IF config IS NULL THEN
		INSERT INTO quorum.register_config VALUES (1, cluster, 1, voters, voters) ON CONFLICT DO NOTHING;
	ELSIF config.cluster_id <> cluster THEN		-- force_new_cluster: the others are gone
		voters := ARRAY(SELECT min(node_id) FROM quorum.members);	-- any other has joined since, without values
		IF voters[1] = node_id FROM quorum.status THEN		-- without a round's time limit
			PERFORM quorum._query_self('SELECT quorum._register_take_over()');
		ELSIF NOT granted FROM quorum._ask_acceptors(format('SELECT true, node_id, to_jsonb(quorum._register_take_over()::text)
				FROM quorum.status WHERE node_id = %s', voters[1]), voters, voters) THEN
			RETURN false;
		END IF;
		UPDATE quorum.register_config SET cluster_id = cluster, version = version + 1, old_voters = voters, new_voters = voters
		WHERE version = config.version;
	ELSIF config.old_voters = config.new_voters AND config.new_voters <> voters THEN
		UPDATE quorum.register_config SET version = version + 1, new_voters = voters WHERE version = config.version;
	ELSE
		RETURN false;
	END IF;
	RETURN true;
END
$$;

-- For a proposer that may lack its majority because those voters are out of date. The scheduler can be
-- busy for long, and this member need not take writes, so the leader is asked. Waits for one round at most.
CREATE FUNCTION quorum._register_request_voters(config quorum.register_config) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF config.cluster_id <> (SELECT cluster_id FROM quorum.status) OR
			config.new_voters <> ARRAY(SELECT node_id FROM quorum.members WHERE is_voter ORDER BY node_id) THEN
		PERFORM quorum._ask_acceptors('SELECT true, node_id, to_jsonb(quorum._register_adopt_voters()) FROM quorum.status WHERE role = ''leader''',
			ARRAY[node_id], ARRAY[node_id])
		FROM quorum.members WHERE role = 'leader';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._register_latest_config(), quorum._register_adopt_voters(),
	quorum._register_request_voters(quorum.register_config) FROM PUBLIC;

-- Follows changes of the voters, one transaction a step: (1) both sets count, (2) every
-- register is accepted by majorities of both, (3) the new set alone counts. True: a step was
-- made, and there may be another one. Called by the leader's scheduler.
CREATE FUNCTION quorum._register_reconfigure() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
	name text;
	answer record;
BEGIN
	IF quorum._register_adopt_voters() THEN
		RETURN true;
	END IF;
	SELECT * INTO config FROM quorum.register_config WHERE old_voters <> new_voters AND cluster_id = (SELECT cluster_id FROM quorum.status);
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	-- once a round of this version has succeeded, none of the former can add a register
	PERFORM quorum._register_operate(' ', NULL, NULL, NULL, false, quorum._role_tag(current_user));
	answer := quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(name) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
		config.old_voters, config.new_voters);
	IF NOT answer.granted THEN
		RETURN false;
	END IF;
	-- a read under both sets
	FOR name IN SELECT DISTINCT n FROM unnest(answer.states) s, jsonb_array_elements_text(s) n WHERE n IS NOT NULL LOOP
		PERFORM quorum._register_operate(name, NULL, NULL, NULL, false,
			quorum._role_tag(current_user));
	END LOOP;
	UPDATE quorum.register_config SET version = version + 1, old_voters = new_voters WHERE version = config.version;
	RETURN true;
END
$$;

-- As that member reports it (register_check.c).
CREATE FUNCTION quorum._registers_unchecked(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_registers_unchecked' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Recovers what this acceptor may have forgotten: the registers on which it and the voters differ are
-- accepted again. Returns how many voters have answered.
CREATE FUNCTION quorum._register_check() RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	states jsonb[];
	voters integer;
BEGIN
	SELECT array_agg(s), count(*) FILTER (WHERE is_voter) INTO states, voters
	FROM quorum._ask_acceptors('SELECT true, node_id, jsonb_build_object(''node_id'', node_id, ''accepted'',
			(SELECT coalesce(jsonb_object_agg(name, jsonb_build_array(accepted, version)), ''{}'') FROM quorum.register r
			WHERE r.node_id = s.node_id AND accepted IS NOT NULL))
		FROM quorum.status s', quorum._register_everyone(), quorum._register_everyone()) a,
		unnest(a.states) s JOIN quorum.members m ON m.node_id = (s->'node_id')::bigint
	WHERE is_voter OR m.node_id = (SELECT node_id FROM quorum.status);
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user, 'rewrite')
	FROM unnest(states) s, jsonb_each(s->'accepted') e(name, a)
	GROUP BY name HAVING bool_or(a->1 > '0') AND (count(*) < cardinality(states) OR count(DISTINCT a) > 1);
	-- what it has under former ids must not come back with quorum.force_new_cluster()
	DELETE FROM quorum.register r USING quorum.status s JOIN quorum.register_config USING (cluster_id)
	WHERE r.node_id <> s.node_id AND voters = (SELECT count(*) FROM quorum.members WHERE is_voter);
	RETURN voters;
END
$$;
REVOKE ALL ON FUNCTION quorum._register_check() FROM PUBLIC;

-- Removes the rows of deleted registers, and promises that came to nothing. An older value must
-- not come back, so every member has to confirm that it has none, and will accept none. The rows
-- outlast the attempts of any operation, which finds itself in their ops. Called by the leader.
CREATE FUNCTION quorum._register_purge(age interval DEFAULT '15 s') RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' AS $$
DECLARE
	before timestamptz := quorum.hlc_physical(quorum.hlc_now()) - age;
	everyone bigint[] := quorum._register_everyone();
	answer record;
	disputed text[];
	unset text[];
	partial text[];
BEGIN
	-- Rows that only other members have are rare, and looked for once a minute.
	IF extract(second FROM now()) > 5 AND
			NOT EXISTS (SELECT FROM quorum.register WHERE version = 0 AND quorum._register_is_obsolete(promised, ops, before)) THEN
		RETURN;
	END IF;
	-- An unchecked acceptor may have a value that an earlier purge has removed.
	IF EXISTS (SELECT FROM quorum.members WHERE NOT reachable OR quorum._registers_unchecked(node_id)) THEN
		RETURN;
	END IF;
	answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_raise_floor(%L)', before), everyone, everyone);
	IF NOT answer.granted THEN
		RETURN;
	END IF;
	partial := ARRAY(SELECT name FROM unnest(answer.states) s,
		jsonb_array_elements_text(s->'set') name
		GROUP BY name HAVING count(*) < cardinality(answer.states));
	IF NOT granted
		FROM quorum._ask_acceptors(format('SELECT * FROM quorum._register_note_census(%L, %L, %L)',
			before, everyone, partial), everyone, everyone) THEN
		RETURN;
	END IF;
	SELECT array_agg(name) FILTER (WHERE is_set), array_agg(name) FILTER (WHERE NOT is_set) INTO disputed, unset
	FROM (
		SELECT name, bool_or(kind = 'set') AS is_set
		FROM unnest(answer.states) s, jsonb_each(s) e(kind, names), jsonb_array_elements_text(names) name
		GROUP BY name HAVING bool_or(kind = 'unset')) found;
	IF unset IS NOT NULL THEN
		PERFORM quorum._ask_acceptors(format('SELECT * FROM quorum._register_forget(%L, %L)', unset, before), everyone, everyone);
	END IF;
	-- for a member that has missed the deletion
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user, 'rewrite') FROM unnest(disputed[:200]) name;
END
$$;

--
-- What users call
--

-- linearizable
CREATE FUNCTION quorum.register_get(name text, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_get' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_get(text) IS 'linearizable read of a register that you own or '
	'that is shared with you; version 0 if there is none';

CREATE FUNCTION quorum.register_set(name text, value jsonb) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_register_set' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_set(text, jsonb) IS 'sets a register, and returns its new version';

-- compare and set. The same op again counts once.
CREATE FUNCTION quorum.register_cas(name text, expected_version bigint, new_value jsonb, op text DEFAULT NULL,
	OUT applied boolean, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_cas' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_cas(text, bigint, jsonb, text) IS
	'sets a register if it has the expected version, 0 to create it; returns what is there now. A repeated op '
	'counts once, and returns its own value and version';

-- false: there is none, or not of that version
CREATE FUNCTION quorum.register_delete(name text, expected_version bigint DEFAULT NULL, op text DEFAULT NULL) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_register_delete' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_delete(text, bigint, text) IS
	'deletes a register; false if there is none, or not of the expected version';

REVOKE ALL ON FUNCTION quorum._register_is_recent(bigint, quorum.hlc), quorum._register_excess(text, name),
	quorum._register_raise_floor(timestamptz), quorum._register_forget(text[], timestamptz), quorum._register_purge(interval) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._register_config_is(bigint), quorum._register_read(text, bigint),
	quorum._register_prepare(text, quorum.hlc, bigint, name),
	quorum._register_accept(text, quorum.hlc, bigint, name, jsonb, bigint, jsonb, boolean),
	quorum._ask_acceptors(text, bigint[], bigint[]),
	quorum._query_self(text), quorum._register_operate(text, bigint, jsonb, text, boolean, name, text), quorum._register_config_now(),
	quorum._register_reconfigure() FROM PUBLIC;
GRANT SELECT ON quorum.registers TO PUBLIC;
