/*-------------------------------------------------------------------------
 *
 * pooled.c
 *		A client as connection pools and drivers are: after a COMMIT that failed it
 *		takes the transaction for over and sends no ROLLBACK.
 *
 * pooled SECONDS ROWS CONNINFO
 *
 * Adds one to two random rows of table pooled (id, v) in one transaction after the
 * other, with the extended protocol. Prints how many were committed, refused at
 * COMMIT and refused before. Ends with 1 and a message when the connection is still
 * in a transaction after COMMIT, or a transaction begins in a failed one.
 *
 *-------------------------------------------------------------------------
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <libpq-fe.h>

static PGconn *conn;
static char state[6];

/* 1: done. Otherwise state is the SQLSTATE. */
static int
run(const char *sql)
{
	PGresult   *result = PQexecParams(conn, sql, 0, NULL, NULL, NULL, NULL, 0);
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	int			good = PQresultStatus(result) == PGRES_COMMAND_OK && strcmp(PQcmdStatus(result), "ROLLBACK") != 0;

	snprintf(state, sizeof(state), "%s", code ? code : good ? "" : "?");
	PQclear(result);
	return good;
}

static int
die_of(const char *what)
{
	fprintf(stderr, "%s: SQLSTATE %s, %s", what, state, PQerrorMessage(conn));
	return 1;
}

int
main(int argc, char **argv)
{
	time_t		end;
	int			rows;
	int			committed = 0;
	int			refused_late = 0;
	int			refused_early = 0;

	if (argc != 4)
		return die_of("usage: pooled SECONDS ROWS CONNINFO");
	end = time(NULL) + atoi(argv[1]);
	rows = atoi(argv[2]);
	conn = PQconnectdb(argv[3]);
	srandom((unsigned) time(NULL) ^ (unsigned) PQbackendPID(conn));
	while (time(NULL) < end)
	{
		char		first[100];
		char		second[100];

		snprintf(first, sizeof(first), "UPDATE pooled SET v = v + 1 WHERE id = %d", (int) (random() % rows));
		snprintf(second, sizeof(second), "UPDATE pooled SET v = v + 1 WHERE id = %d", (int) (random() % rows));
		if (!run("BEGIN"))
			return die_of("BEGIN");
		if (!run(first) || !run(second))
		{
			if (strcmp(state, "40001") != 0 && strcmp(state, "40P01") != 0)
				return die_of("UPDATE");
			refused_early++;
			if (!run("ROLLBACK") && PQtransactionStatus(conn) != PQTRANS_IDLE)
				return die_of("ROLLBACK");
			continue;
		}
		if (run("COMMIT"))
			committed++;
		else if (strcmp(state, "40001") != 0)
			return die_of("COMMIT");
		else
			refused_late++;
		if (PQtransactionStatus(conn) != PQTRANS_IDLE)
			return die_of("the transaction is open after COMMIT");
	}
	printf("%d committed, %d refused at COMMIT, %d before\n", committed, refused_late, refused_early);
	PQfinish(conn);
	return 0;
}
