/*-------------------------------------------------------------------------
 *
 * own_address.c
 *		The addresses in this server's settings.
 *
 * A server announces quorum.address. If that is not set, or names no host, it
 * announces the entry of quorum.peers that has its host name. It listens on
 * what it announces, unless a setting says otherwise. Debian and many cloud images
 * map a machine's own name to a loopback address, where no peer would reach it;
 * then it listens on all addresses.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "lib/sleep.h"
#include "node/own_address.h"
#include "node/plain_text.h"
#include "node/shared_state.h"
#include "settings.h"

#define PORT_PATIENCE_US	INT64CONST(5000000)
#define PORT_POLL_MS		10

PeerList	quorum_peers = {.own = -1};

/* ---------- quorum.peers ---------- */

/* Either name may lack the domain. */
static bool
is_same_host(const char *a, const char *b)
{
	size_t		len = Min(strlen(a), strlen(b));

	return pg_strncasecmp(a, b, len) == 0 && (a[len] == '\0' || a[len] == '.') && (b[len] == '\0' || b[len] == '.');
}

/* The entry of this host; -1 if there is none, or several. */
static int
only_entry_of(const char *host)
{
	int			found = -1;

	for (int i = 0; i < quorum_peers.count; i++)
	{
		if (!is_same_host(address_split(quorum_peers.addresses[i]).host, host))
			continue;
		if (found >= 0)
			return -1;
		found = i;
	}
	return found;
}

/* ---------- this server ---------- */

static void
set_default(const char *name, const char *value)
{
	SetConfigOption(name, value, PGC_POSTMASTER, PGC_S_DYNAMIC_DEFAULT);
}

/* Servers with the same lines need different names, also on one machine. A member keeps the name that it has. */
static void
choose_name(const char *host_name)
{
	HostPort	own = address_split(quorum_address);
	bool		shares_host = quorum_peers.own >= 0 ? only_entry_of(own.host) < 0 : node_is_loopback(own.host);
	const char *name = shares_host ? quorum_address : own.host;

	if (!node_had_name(host_name) && (shares_host || !is_same_host(own.host, host_name)) && strlen(name) < NODE_NAME_LEN)
		set_default("quorum.node_name", name);
}

void
own_address_settle(void)
{
	static char announced[NODE_ADDRESS_LEN];
	static char bound[NODE_ADDRESS_LEN];
	const char *host_name = settings_host_name;
	const bool	has_address = settings_was_given("quorum.address") &&
		GetConfigOption("quorum.address", false, false)[0] != '\0';
	const char *listen_setting = GetConfigOption("quorum.listen_address", false, false);
	HostPort	given = address_split(has_address ?
									  GetConfigOption("quorum.address", false, false) :
									  DEFAULT_ADDRESS);
	bool		is_any = address_is_any_host(given.host);

	(void) address_parse_list(GetConfigOption("quorum.peers", false, false), &quorum_peers);

	/* Choose the address to announce. Peers cannot connect to "any host", so that needs a name. */
	if ((is_any || !has_address) && only_entry_of(host_name) >= 0)
		strlcpy(announced, quorum_peers.addresses[only_entry_of(host_name)], sizeof(announced));
	else if (is_any || (!has_address && quorum_peers.count > 0))
		(void) address_format(host_name, given.port, announced);
	else
		(void) address_format(given.host, given.port, announced);
	quorum_address = announced;
	quorum_peers.own = address_find(&quorum_peers, announced);

	/* Choose the address to listen on. */
	if (address_normalize(listen_setting, address_split(announced).port, bound))
		given = address_split(bound);
	else if (!is_any)
		given = address_split(announced);
	(void) address_format(strcmp(given.host, "*") == 0 ? ANY_HOST : given.host, given.port, bound);
	quorum_listen_address = bound;
	quorum_peers.is_own_host_name = quorum_peers.count > 1 && listen_setting[0] == '\0' && !node_is_loopback(given.host) &&
		is_same_host(given.host, host_name) && (quorum_peers.own < 0 || only_entry_of(given.host) >= 0);

	/* Let the settings show what we have derived from quorum.peers. */
	if (quorum_peers.count == 0 || !process_shared_preload_libraries_in_progress)
		return;
	if (!has_address)
		set_default("quorum.address", announced);
	if (!settings_was_given("quorum.node_name"))
		choose_name(host_name);
}

/*
 * A member runs even if it cannot listen yet, for example because another server is slow to give up
 * the port. A new server would reach that other one, which would refuse the right token.
 */
void
own_address_await_port(int elevel)
{
	const int64 deadline_us = node_monotonic_us() + PORT_PATIENCE_US;
	NodeStatus *status;

	while ((status = node_status())->awaits_port && node_monotonic_us() < deadline_us)
	{
		pfree(status);
		node_pause(PORT_POLL_MS);
	}
	if (status->awaits_port)
		ereport(elevel,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("no server can join through this member, "
						"since it does not listen on \"%s\"", quorum_listen_address),
				 status->detail[0] != '\0' ? errdetail("%s", status->detail) : 0,
				 errhint("Stop the program that uses the port, "
						 "or change quorum.address and restart.")));
	pfree(status);
}

/* Can rows leave this machine unencrypted? For the log and quorum.health. */
bool
node_sends_clear_text(void)
{
	char		host[NODE_ADDRESS_LEN];
	int			port;

	return quorum_ssl == QUORUM_SSL_OFF && !plain_text_has_ended() &&
		host_port_parse(quorum_address, host, &port) && !node_is_loopback(host);
}
