/*-------------------------------------------------------------------------
 *
 * test_kinds.c
 *		Priorities, witnesses and read-only members.
 *
 *-------------------------------------------------------------------------
 */
#include "harness.h"

#include "raft/conf.h"

#define SETTLE_US	(10 * T_US)

/* Three voters. The third has this kind and priority, and the others the defaults. */
static void
cluster_with_third(RaftMemberKind kind, uint32_t priority)
{
	cluster_unstarted(IDS(1, 2, 3), 0);
	for (uint32_t id = 1; id <= 3; id++)
	{
		node(id)->conf.members[2].kind = (uint8_t) kind;
		node(id)->conf.members[2].priority = priority;
	}
	start_all();
}

static void
kinds_preferred_member_leads_once_it_has_settled(void)
{
	cluster_with_third(RAFT_KIND_DATA, 5);
	elect(1);
	run(SETTLE_US - T_US);
	CHECK(is_leader(1));

	/* a failure begins the time again */
	isolate(3);
	run(2 * T_US);
	heal();
	run(SETTLE_US - T_US);
	CHECK(is_leader(1));
	run(2 * T_US);
	CHECK(is_leader(3));
	run(3 * SETTLE_US);
	CHECK(is_leader(3));
	check_converged();
}

static void
kinds_unfit_member_is_passed_over(void)
{
	cluster_with_third(RAFT_KIND_DATA, 5);
	elect(1);
	raft_peer_unfit(core(1), 3, true);
	run(3 * SETTLE_US);
	CHECK(is_leader(1));
	raft_peer_unfit(core(1), 3, false);
	run(SETTLE_US + T_US);
	CHECK(is_leader(3));
}

static void
kinds_failed_transfers_become_rare(void)
{
	int			orders = 0;
	int			blocked = 0;

	cluster_with_third(RAFT_KIND_DATA, 5);
	elect(1);
	for (int i = 0; i < 1000; i++)
	{
		elapse(HB_US);
		orders += drop(RAFT_MSG_TIMEOUT_NOW, 1, 3);
		settle();
		blocked += raft_transferee(core(1)) != RAFT_NONE;
	}
	CHECK(is_leader(1));
	CHECK_EQ(orders, 5);		/* at 10, 14, 22, 38 and 70 s */
	CHECK(blocked <= 5 * (T_US / HB_US + 1));
}

static void
kinds_highest_priority_wins_an_election(void)
{
	cluster_with_third(RAFT_KIND_DATA, 5);
	for (int i = 0; i < 10; i++)
	{
		elect(1);
		run(T_US);
		crash(1);
		if (i % 2 == 0)
		{
			raft_peer_down(core(2), 1, now_us);
			raft_peer_down(core(3), 1, now_us);
			drain(2);
			drain(3);
		}
		CHECK_EQ(run_until_leader(3 * T_US), 3);
		restart(1);
		run(T_US);
	}
}

static void
kinds_lowest_priority_leads_if_it_must(void)
{
	cluster_with_third(RAFT_KIND_DATA, 5);
	crash(3);
	CHECK(run_until_leader(5 * T_US) != 0);
}

static void
kinds_witness_passes_on_what_only_it_has(void)
{
	uint64_t	index;

	cluster_with_third(RAFT_KIND_WITNESS, 0);
	elect(1);
	crash(2);
	index = propose(1, "acknowledged");
	settle();
	CHECK_EQ(commit_of(1), index);
	crash(1);
	restart(2);
	jump(T_US);

	/* no timer of the witness is needed */
	campaign(2);
	settle();
	CHECK(is_leader(3));
	run(2 * HB_US);
	CHECK(is_leader(2));
	CHECK(has_data(2, index, "acknowledged"));
}

static void
kinds_witness_does_not_disturb_a_leader(void)
{
	uint64_t	term;

	cluster_with_third(RAFT_KIND_WITNESS, 0);
	elect(1);
	term = raft_term(core(1));
	isolate_groups(IDS(1), IDS(2));
	propose(1, "x");
	run(10 * T_US);
	CHECK(is_leader(1));
	CHECK_EQ(raft_term(core(3)), term);
}

static void
kinds_witness_keeps_what_one_data_member_has(void)
{
	RaftConf	conf = {.nmembers = 4};

	conf.members[0].voter = conf.members[1].voter = conf.members[2].voter = true;
	conf.members[2].kind = RAFT_KIND_WITNESS;
	conf.members[3].kind = RAFT_KIND_READ_ONLY;
	CHECK_EQ(raft_witness_may_drop(&conf, (const uint64_t[]) {90, 20, 99, 99}), 20);
	CHECK_EQ(raft_witness_may_drop(&conf, (const uint64_t[]) {20, 90, 99, 99}), 20);
	conf.members[3].kind = RAFT_KIND_DATA;
	CHECK_EQ(raft_witness_may_drop(&conf, (const uint64_t[]) {20, 90, 99, 50}), 20);
	conf.members[3].voter = true;
	CHECK_EQ(raft_witness_may_drop(&conf, (const uint64_t[]) {20, 90, 99, 50}), 50);
	conf.members[0].kind = conf.members[3].kind = RAFT_KIND_READ_ONLY;
	conf.members[0].voter = conf.members[3].voter = false;
	CHECK_EQ(raft_witness_may_drop(&conf, (const uint64_t[]) {20, 90, 99, 50}), 90);
}

static void
kinds_witness_keeps_what_a_minority_has(void)
{
	const uint64_t applied[] = {99, 99, 70, 20, 90, 50, 10};
	RaftConf	conf = {.nmembers = 7};

	conf.members[0].kind = conf.members[1].kind = RAFT_KIND_WITNESS;
	for (int i = 0; i < 5; i++)
		conf.members[i].voter = true;
	CHECK_EQ(raft_witness_may_drop(&conf, applied), 20);
	conf.members[5].voter = true;
	CHECK_EQ(raft_witness_may_drop(&conf, applied), 50);
	conf.members[6].voter = true;
	CHECK_EQ(raft_witness_may_drop(&conf, applied), 20);

	conf.joint = true;
	conf.members[0].voter_outgoing = conf.members[4].voter_outgoing = conf.members[6].voter_outgoing = true;
	CHECK_EQ(raft_witness_may_drop(&conf, applied), 10);
}

static void
kinds_impossible_changes_are_refused(void)
{
	RaftConf	target;
	RaftConf	next;
	const RaftConf *now;

	cluster_with_third(RAFT_KIND_WITNESS, 0);
	now = raft_conf(core(1));
	target = *now;
	target.members[2].kind = RAFT_KIND_DATA;
	CHECK_EQ(raft_conf_change(now, &target, &next), RAFT_INVALID);

	target = *now;
	target.members[0].kind = RAFT_KIND_READ_ONLY;
	CHECK_EQ(raft_conf_change(now, &target, &next), RAFT_INVALID);
	target.members[0].voter = false;
	target.members[0].learner = true;
	CHECK_EQ(raft_conf_change(now, &target, &next), RAFT_OK);

	/* only the witness would vote */
	target.members[1].voter = false;
	target.members[1].learner = true;
	CHECK_EQ(raft_conf_change(now, &target, &next), RAFT_INVALID);
}

static void
kinds_traits_are_encoded_only_where_set(void)
{
	RaftConf	conf;
	RaftConf	back;
	RaftBuf    *plain;
	RaftBuf    *buf;

	cluster(3);
	conf = *raft_conf(core(1));
	plain = raft_conf_encode(&conf);
	conf.members[2].kind = RAFT_KIND_WITNESS;
	conf.members[2].priority = 70000;
	strcpy(conf.members[2].zone, "north");
	buf = raft_conf_encode(&conf);
	CHECK_EQ(plain->len, 20 + 3 * (28 + strlen("node1") + strlen("10.0.0.1:7432")));
	CHECK_EQ(buf->len, plain->len + 6 + strlen("north"));
	CHECK(raft_conf_decode(buf->data, buf->len, &back));
	CHECK(memcmp(back.members, conf.members, sizeof(conf.members)) == 0);
	for (size_t len = plain->len; len < buf->len; len++)
		CHECK_EQ(raft_conf_examine(buf->data, len), FORMAT_DAMAGED);
	buf->data[plain->len] = RAFT_KIND_READ_ONLY + 1;
	CHECK_EQ(raft_conf_examine(buf->data, buf->len), FORMAT_NEWER);
	raft_buf_unref(plain);
	raft_buf_unref(buf);
}

const Test	tests_kinds[] = {
	TEST(kinds_preferred_member_leads_once_it_has_settled),
	TEST(kinds_unfit_member_is_passed_over),
	TEST(kinds_failed_transfers_become_rare),
	TEST(kinds_highest_priority_wins_an_election),
	TEST(kinds_lowest_priority_leads_if_it_must),
	TEST(kinds_witness_passes_on_what_only_it_has),
	TEST(kinds_witness_does_not_disturb_a_leader),
	TEST(kinds_witness_keeps_what_one_data_member_has),
	TEST(kinds_witness_keeps_what_a_minority_has),
	TEST(kinds_impossible_changes_are_refused),
	TEST(kinds_traits_are_encoded_only_where_set),
	{NULL, NULL}
};
