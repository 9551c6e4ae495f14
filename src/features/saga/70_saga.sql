-- Sagas: steps that each commit by themselves, undone in reverse order when one
-- of them fails permanently (doc/using/sagas.md)
--
-- A step's effects and its check mark are one transaction, and every such
-- transaction updates the saga's row. So certification makes a step count exactly
-- once, whichever members run it, and refuses a late one whose saga went on without
-- it. There is no lease and no engine state outside these two tables, and the
-- rules for retries in 71_saga_retry.sql.
--
-- Both tables can be written by every role, for sagas of its own: what a saga calls
-- runs as its owner, so nothing is gained by writing them directly. No session may
-- change which functions a saga calls; quorum_admin may steer every saga.

CREATE TABLE quorum.saga (
	name text COLLATE "C" PRIMARY KEY,
	owner name NOT NULL DEFAULT current_user,
	input jsonb,
	state text NOT NULL DEFAULT 'running'
		CHECK (state IN ('running', 'compensating', 'done', 'compensated', 'stuck')),
	attempts integer NOT NULL DEFAULT 0,	-- of the current step, failed
	next_try timestamptz NOT NULL DEFAULT now(),
	error text
);
COMMENT ON TABLE quorum.saga IS 'the state of sagas; DELETE removes one that is not needed any more';
COMMENT ON COLUMN quorum.saga.name IS 'name of the saga';
COMMENT ON COLUMN quorum.saga.owner IS 'the role as which its steps run';
COMMENT ON COLUMN quorum.saga.input IS 'the value given to start_saga()';
COMMENT ON COLUMN quorum.saga.state IS 'running, compensating, done, compensated or stuck';
COMMENT ON COLUMN quorum.saga.attempts IS 'failed attempts of the current step';
COMMENT ON COLUMN quorum.saga.next_try IS 'when the next attempt is due';
COMMENT ON COLUMN quorum.saga.error IS 'the last error';

CREATE INDEX saga_due ON quorum.saga (next_try) WHERE state IN ('running', 'compensating');

CREATE TABLE quorum.saga_step (
	saga text COLLATE "C" REFERENCES quorum.saga ON DELETE CASCADE,
	step integer,
	action text,		-- NULL: done outside, finish_step says so
	undo text,
	state text NOT NULL DEFAULT 'new' CHECK (state IN ('new', 'begun', 'done', 'undone', 'skipped')),
	result jsonb,
	note text,			-- why it was skipped
	PRIMARY KEY (saga, step)
);
COMMENT ON TABLE quorum.saga_step IS 'the steps of sagas';
COMMENT ON COLUMN quorum.saga_step.saga IS 'name of the saga';
COMMENT ON COLUMN quorum.saga_step.step IS 'number of the step, from 1';
COMMENT ON COLUMN quorum.saga_step.action IS 'its function; NULL if it is done outside the database';
COMMENT ON COLUMN quorum.saga_step.undo IS 'the function that undoes it';
COMMENT ON COLUMN quorum.saga_step.state IS 'new, begun, done, undone or skipped';
COMMENT ON COLUMN quorum.saga_step.result IS 'what it has returned';
COMMENT ON COLUMN quorum.saga_step.note IS 'the reason given to skip_step()';

SELECT quorum._replicate_own_table('quorum.saga', 2), quorum._replicate_own_table('quorum.saga_step', 3);

ALTER TABLE quorum.saga ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.saga_step ENABLE ROW LEVEL SECURITY;
-- not pg_has_role(owner, ...): that is an error once the owner was dropped
CREATE POLICY steer ON quorum.saga
	USING (owner IN (SELECT rolname FROM pg_roles WHERE quorum._acts_as(current_user, oid))
		OR quorum._acts_as(current_user, (SELECT oid FROM pg_roles WHERE rolname = 'quorum_admin')));
CREATE POLICY own ON quorum.saga AS RESTRICTIVE FOR INSERT WITH CHECK (owner = current_user);
-- the policy of quorum.saga decides which sagas are seen here
CREATE POLICY steer ON quorum.saga_step
	USING (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga));
-- without the lock, the foreign key could find another role's saga that has taken the name since the snapshot
CREATE POLICY own ON quorum.saga_step AS RESTRICTIVE FOR INSERT
	WITH CHECK (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga AND s.owner = current_user FOR SHARE));
GRANT SELECT, INSERT (name, input), DELETE, UPDATE (state, attempts, next_try, error) ON quorum.saga TO PUBLIC;
GRANT SELECT, INSERT (saga, step, action, undo), UPDATE (state, result, note) ON quorum.saga_step TO PUBLIC;

CREATE VIEW quorum.sagas WITH (security_invoker) AS
SELECT s.name, s.owner, s.state, t.step, s.attempts,
	CASE WHEN s.state IN ('running', 'compensating') THEN s.next_try END AS next_try, s.error
FROM quorum.saga s
LEFT JOIN LATERAL (
	SELECT x.step FROM quorum.saga_step x
	WHERE x.saga = s.name AND (s.state = 'running' AND x.state IN ('new', 'begun')
		OR s.state IN ('compensating', 'stuck') AND x.state IN ('begun', 'done'))
	ORDER BY CASE s.state WHEN 'running' THEN x.step ELSE -x.step END LIMIT 1) t ON true;
COMMENT ON VIEW quorum.sagas IS 'the sagas that the current role may manage, each with its current step';
COMMENT ON COLUMN quorum.sagas.name IS 'name of the saga';
COMMENT ON COLUMN quorum.sagas.owner IS 'the role as which its steps run';
COMMENT ON COLUMN quorum.sagas.state IS 'running, compensating, done, compensated or stuck';
COMMENT ON COLUMN quorum.sagas.step IS 'the step that is to be done or undone next';
COMMENT ON COLUMN quorum.sagas.attempts IS 'its failed attempts';
COMMENT ON COLUMN quorum.sagas.next_try IS 'when the next attempt is due';
COMMENT ON COLUMN quorum.sagas.error IS 'the last error';
GRANT SELECT ON quorum.sagas TO PUBLIC;

-- The name that stays right under any search_path, of a function that can be a step. The real name
-- of a temporary schema would soon be that of another role's session.
CREATE FUNCTION quorum._step_function(step regproc) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM pg_proc WHERE oid = step AND prokind = 'f'
			AND proargtypes::text = 'jsonb'::regtype::oid::text AND prorettype = 'jsonb'::regtype AND NOT proretset) THEN
		RAISE undefined_function USING MESSAGE = format('function %s cannot be a step of a saga', step),
			HINT = format('Define it as %s(ctx jsonb) RETURNS jsonb.', step);
	END IF;
	RETURN (SELECT format('%s.%I', regexp_replace(pronamespace::regnamespace::text, '^pg_temp_[0-9]+$', 'pg_temp'), proname)
		FROM pg_proc WHERE oid = step);
END
$$;

CREATE FUNCTION quorum._start_saga(name text, input jsonb, steps regproc[], undo regproc[]) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
BEGIN
	IF name IS NULL OR coalesce(cardinality(steps), 0) = 0 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga needs a name and at least one step';
	ELSIF array_ndims(steps) > 1 OR array_ndims(undo) > 1 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'the arrays of steps and undo functions must have one dimension';
	ELSIF cardinality(undo) > cardinality(steps) THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga cannot have more undo functions than steps';
	ELSIF array_lower(undo, 1) < array_lower(steps, 1) OR array_upper(undo, 1) > array_upper(steps, 1) THEN
		RAISE invalid_parameter_value USING MESSAGE = 'an undo function has a subscript that no step has',
			DETAIL = format('The steps have %s, the undo functions %s.', array_dims(steps), array_dims(undo)),
			HINT = 'Let both arrays begin at 1.';
	ELSIF NOT (SELECT rolcanlogin FROM pg_roles WHERE rolname = current_user) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('role "%s" cannot own a saga', current_user),
			DETAIL = 'The background worker that runs it connects as its owner, who has no LOGIN.',
			HINT = 'Start it as a role that may log in.';
	END IF;
	INSERT INTO quorum.saga (name, input) VALUES (name, input) ON CONFLICT DO NOTHING;
	IF NOT FOUND THEN
		IF EXISTS (SELECT FROM quorum.saga s WHERE s.name = name AND s.owner = current_user) THEN
			RETURN false;
		END IF;
		-- another role's: "exists already" would pass for "has been started"
		RAISE duplicate_object USING MESSAGE = format('saga "%s" exists, and belongs to another role', name),
			HINT = 'Begin the names of sagas with that of your application.';
	END IF;
	INSERT INTO quorum.saga_step (saga, step, action, undo)
	SELECT name, i, quorum._step_function(steps[i]), quorum._step_function(undo[i])
	FROM generate_subscripts(steps, 1) i;
	IF steps[array_lower(steps, 1)] IS NULL THEN
		PERFORM quorum._saga_schedule(name, '0');
	END IF;
	RETURN true;
END
$$;

-- start_saga(name, steps, undo, input) - false: there is one of that name already.
-- Names of functions are looked up here, under the caller's search_path; the body
-- was parsed when it was made, and resolves nothing else then.
CREATE FUNCTION quorum.start_saga(name text, steps text[], undo text[] DEFAULT '{}', input jsonb DEFAULT NULL)
RETURNS boolean LANGUAGE sql
RETURN quorum._start_saga(name, input, steps::regproc[], undo::regproc[]);
COMMENT ON FUNCTION quorum.start_saga(text, text[], text[], jsonb) IS
	'starts a saga with these functions for its steps and their undoing; false if the role has one of that name';

-- The saga's row, locked: whatever changes a saga does this first, so two of them never interleave.
CREATE FUNCTION quorum._saga_for_update(saga text) RETURNS quorum.saga
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga;
BEGIN
	SELECT * INTO s FROM quorum.saga x WHERE x.name = saga FOR UPDATE;
	IF NOT FOUND THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" does not exist', saga);
	END IF;
	RETURN s;
END
$$;

-- The step that is to be done, or undone, next; NULL: none is left.
CREATE FUNCTION quorum._saga_current_step(s quorum.saga) RETURNS quorum.saga_step
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT x FROM quorum.saga_step x
	WHERE x.saga = s.name AND (s.state = 'running' AND x.state IN ('new', 'begun')
		OR s.state IN ('compensating', 'stuck') AND x.state IN ('begun', 'done'))
	ORDER BY CASE s.state WHEN 'running' THEN x.step ELSE -x.step END LIMIT 1
$$;

-- The work on a step that is done outside may begin as soon as it is the current one.
CREATE FUNCTION quorum._saga_begin_outside(s quorum.saga) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum.saga_step x SET state = 'begun'
	WHERE x.saga = s.name AND x.step = (SELECT step FROM quorum._saga_current_step(s)) AND x.action IS NULL AND x.state = 'new'
$$;

-- A step was done or undone: the saga goes on, or ends.
CREATE FUNCTION quorum._saga_advance(saga text, step integer, state text, result jsonb, note text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	s quorum.saga;
BEGIN
	UPDATE quorum.saga_step x SET state = state, result = coalesce(result, x.result), note = note
	WHERE x.saga = saga AND x.step = step;
	UPDATE quorum.saga x SET attempts = 0,
		error = CASE x.state WHEN 'running' THEN NULL ELSE x.error END,		-- why it went back
		state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END
	WHERE x.name = saga RETURNING * INTO s;
	IF (quorum._saga_current_step(s)).step IS NULL THEN
		UPDATE quorum.saga x SET state = CASE s.state WHEN 'running' THEN 'done' ELSE 'compensated' END
		WHERE x.name = saga;
	END IF;
	PERFORM quorum._saga_schedule(saga, '0');
END
$$;

-- One step of a saga, in the caller's transaction. True: there is more to do at once.
-- Steps that fail say so in the saga; only errors that a retry cures leave here. Only
-- the owner runs it: the owner's functions would have the rights of any other role.
-- The search_path is the step's, and may be the choice of the database's owner. So all types
-- and operators are qualified here, which rules out CASE x WHEN.
CREATE FUNCTION quorum._run_saga_step(saga text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	t quorum.saga_step := quorum._saga_current_step(s);
	own_role pg_catalog.text := pg_catalog.current_setting('role');
	is_running boolean := s.state OPERATOR(pg_catalog.=) 'running';
	call pg_catalog.text;
	ctx pg_catalog.jsonb;
	result pg_catalog.jsonb;
BEGIN
	IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
		RAISE insufficient_privilege USING MESSAGE = pg_catalog.format('saga "%s" can be run by its owner only', saga),
			HINT = 'quorum.retry_saga has it run in the background, as its owner, at once.';
	ELSIF s.state OPERATOR(pg_catalog.=) ANY ('{done,compensated,stuck}') THEN
		RETURN false;
	ELSIF t.step IS NULL THEN		-- cancelled before its first step
		PERFORM quorum._saga_advance(saga, NULL, NULL, NULL);
		RETURN false;
	ELSIF quorum._saga_expire(s, t.step) THEN
		RETURN true;
	END IF;
	call := CASE WHEN is_running THEN t.action ELSE t.undo END;
	IF call IS NULL AND is_running THEN
		PERFORM quorum._saga_schedule(s.name, '0');
		RETURN false;				-- until finish_step, fail_step or the deadline
	END IF;
	IF call IS NOT NULL THEN
		PERFORM quorum.require_writer();	-- within the step, that refusal would count as its failure
		ctx := pg_catalog.jsonb_build_object('saga', s.name, 'step', t.step, 'attempt', s.attempts OPERATOR(pg_catalog.+) 1,
			'key', pg_catalog.format('%s/%s', s.name, t.step), 'input', s.input, 'results', coalesce(
				(SELECT pg_catalog.jsonb_object_agg(x.step, x.result) FROM quorum.saga_step x
				WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.state OPERATOR(pg_catalog.=) 'done'), '{}'));
		BEGIN
			EXECUTE pg_catalog.format('SELECT %s($1)', call) INTO result USING ctx;
			SET CONSTRAINTS ALL IMMEDIATE;	-- or COMMIT would fail, again and again, and no attempt be counted
			-- another role might not see the saga, and the step would commit without its check mark
			IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
				PERFORM pg_catalog.set_config('role', own_role, true);
			END IF;
			IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
				RAISE feature_not_supported USING MESSAGE = 'a step must not change the session authorization';
			END IF;
		EXCEPTION
			WHEN serialization_failure OR deadlock_detected THEN
				RAISE;
			WHEN OTHERS THEN
				PERFORM quorum._saga_failed(s.name, pg_catalog.format('step %s: %s (%s)', t.step, SQLERRM, SQLSTATE), SQLSTATE);
				RETURN false;
		END;
	END IF;
	PERFORM quorum._saga_advance(s.name, t.step, CASE WHEN is_running THEN 'done' ELSE 'undone' END, result);
	IF EXISTS (SELECT FROM quorum.saga_step x
		WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.step OPERATOR(pg_catalog.=) t.step AND x.state OPERATOR(pg_catalog.=) t.state)
	THEN
		RAISE feature_not_supported USING MESSAGE = pg_catalog.format('step %s of saga "%s" could not be recorded', t.step, saga),
			DETAIL = 'The writes of its transaction have no effect, as when its idempotency key has committed before.',
			HINT = 'Leave quorum.idempotency_key empty: a step counts once without it.';
	END IF;
	RETURN true;
END
$$;

-- run_saga(name) - here and now, until it ends, has to wait, or a step fails.
CREATE PROCEDURE quorum.run_saga(saga text)
AS 'MODULE_PATHNAME', 'quorum_run_saga' LANGUAGE C;
COMMENT ON PROCEDURE quorum.run_saga(text) IS
	'runs a saga in this session, until it ends, has to wait, or a step fails';

-- The step that an external worker has done, or failed to do.
CREATE FUNCTION quorum._outside_step(saga text, step integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	t quorum.saga_step;
BEGIN
	SELECT * INTO t FROM quorum.saga_step x WHERE x.saga = s.name AND x.step = $2;
	IF t.step IS NULL OR t.action IS NOT NULL THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" has no step %s that is done outside', saga, $2);
	ELSIF s.state = 'running' AND t.step = (quorum._saga_current_step(s)).step THEN
		PERFORM quorum._saga_begin_outside(s);
		RETURN true;
	ELSIF t.state = 'done' THEN
		RETURN false;				-- said twice
	ELSIF s.state = 'running' AND t.state <> 'skipped' THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('step %s of saga "%s" is not waited for yet', $2, saga),
			DETAIL = format('The call is too early: the saga is still at step %s.', (quorum._saga_current_step(s)).step),
			HINT = 'Repeat the call when quorum.sagas shows this step.';
	END IF;
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('step %s of saga "%s" is not waited for any more', $2, saga),
		DETAIL = format('The call is too late: the saga is %s, the step %s.', s.state, t.state),
		HINT = 'Do not repeat the call. The saga does not count the work of this step as done.';
END
$$;

CREATE FUNCTION quorum.finish_step(saga text, step integer, result jsonb DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_advance(saga, step, 'done', result);
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.finish_step(text, integer, jsonb) IS
	'reports that a step which is done outside the database has succeeded';

CREATE FUNCTION quorum.fail_step(saga text, step integer, error text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_failed(saga, format('step %s: %s', step, error));
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.fail_step(text, integer, text) IS
	'reports a failed attempt of a step that is done outside the database';

-- An overload, since programs and privileges refer to the function with three arguments.
CREATE FUNCTION quorum.fail_step(saga text, step integer, error text, permanent boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_failed(saga, format('step %s: %s', step, error), CASE WHEN permanent THEN 'Q0020' END);
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.fail_step(text, integer, text, boolean) IS
	'the same; after a permanent failure the saga is undone at once';

CREATE FUNCTION quorum.cancel_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	IF s.state = 'done' THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = format('saga "%s" is done', name),
			HINT = 'What it did can be undone by another saga.';
	END IF;
	PERFORM quorum._saga_begin_outside(s);
	UPDATE quorum.saga x SET state = 'compensating', attempts = 0, next_try = clock_timestamp(), error = 'canceled'
	WHERE x.name = s.name AND x.state = 'running';
END
$$;
COMMENT ON FUNCTION quorum.cancel_saga(text) IS 'makes a running saga undo its steps';

CREATE FUNCTION quorum.retry_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	UPDATE quorum.saga x SET state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END,
		attempts = 0
	WHERE x.name = s.name AND x.state IN ('running', 'compensating', 'stuck');
	IF FOUND THEN
		PERFORM quorum._saga_schedule(s.name, '0');
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.retry_saga(text) IS 'retries the current step now; a stuck saga goes on';

-- The current step, or its undoing, counts as done although it was not.
CREATE FUNCTION quorum.skip_step(saga text, step integer, reason text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
BEGIN
	IF s.state IN ('done', 'compensated') OR step IS DISTINCT FROM (quorum._saga_current_step(s)).step THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('step %s is not the current one of saga "%s"', step, saga),
			HINT = 'Column step of quorum.sagas shows it.';
	END IF;
	PERFORM quorum._saga_advance(saga, step, 'skipped', NULL, reason);
END
$$;
COMMENT ON FUNCTION quorum.skip_step(text, integer, text) IS 'counts the current step, or its undoing, as done';

-- The scheduler's question: when is the next step of each role due, in ms from now?
CREATE FUNCTION quorum._due_jobs(OUT role name, OUT due_in_ms bigint) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- '-infinity', which the owner may write there, has no difference to now
	RETURN QUERY SELECT owner,
		ceil(extract(epoch FROM greatest(min(next_try), now()) - now()) * 1000)::bigint
	FROM quorum.saga JOIN pg_roles ON rolname = owner AND rolcanlogin
	WHERE state IN ('running', 'compensating') AND next_try < 'infinity' GROUP BY owner;
END
$$;
REVOKE ALL ON FUNCTION quorum._due_jobs() FROM PUBLIC;

-- The background worker's question (saga_worker.c): which saga of its role is due?
CREATE FUNCTION quorum._due_saga() RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT name FROM quorum.saga
	WHERE owner = current_user AND state IN ('running', 'compensating') AND next_try <= clock_timestamp()
	ORDER BY next_try LIMIT 1
$$;
