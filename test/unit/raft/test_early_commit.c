/*-------------------------------------------------------------------------
 *
 * test_early_commit.c
 *		A follower that is a quorum with the leader commits by itself. The
 *		oracle fails a story in which no quorum has the entry on disk, or a
 *		read misses it.
 *
 *-------------------------------------------------------------------------
 */
#include "harness.h"

static void
early_cluster(Ids voters, Ids learners)
{
	base_config.early_commit = true;
	cluster_of(voters, learners);
	elect(1);
	run(HB_US);
}

/* Member 2 proposes, and gets what the leader sends without any answer. */
static uint64_t
one_round_trip(void)
{
	uint64_t	index;

	CHECK_EQ(try_forward(2, 1, "a", &index), RAFT_OK);
	deliver_all(RAFT_MSG_APPEND, 1, 2);
	return index;
}

static void
follower_commits_before_the_leader(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3), 0);
	index = one_round_trip();
	CHECK_EQ(commit_of(2), index);
	CHECK_EQ(node(2)->applied, index);
	CHECK(commit_of(1) < index);

	/* the offer has replaced the report of the commit */
	deliver_all(RAFT_MSG_APPEND_RESP, 2, 1);
	CHECK_EQ(commit_of(1), index);
	CHECK_EQ(count_msgs(RAFT_MSG_APPEND, 1, 2), 0);
	check_converged();
}

static void
leaders_own_entry_is_offered_on_request(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3), 0);
	index = propose(1, "a");
	deliver_all(RAFT_MSG_APPEND, 1, 2);
	CHECK(commit_of(2) < index);
	raft_await_everywhere(core(1));
	drain(1);
	deliver_all(RAFT_MSG_APPEND, 1, 2);
	CHECK_EQ(commit_of(2), index);
}

static void
early_commit_needs_both_disks(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3), 0);
	hold_disk(1);
	hold_disk(2);
	index = one_round_trip();
	release_disk(2);
	CHECK(commit_of(2) < index);
	release_disk(1);
	deliver_all(RAFT_MSG_APPEND, 1, 2);
	CHECK_EQ(commit_of(2), index);

	hold_disk(2);
	index = one_round_trip();
	CHECK(commit_of(2) < index);
	release_disk(2);
	CHECK_EQ(commit_of(2), index);
}

static void
early_commit_survives_both_members(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3), 0);
	index = one_round_trip();
	crash(1);
	restart(2);
	drop(ANY, ANY, ANY);
	CHECK_EQ(run_until_leader(20 * T_US), 2);
	run(HB_US);
	CHECK(has_data(3, index, "a"));
}

static void
no_offer_among_five(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3, 4, 5), 0);
	index = one_round_trip();
	CHECK(commit_of(2) < index);
}

static void
no_offer_to_a_learner(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 3, 4), IDS(2));
	index = one_round_trip();
	CHECK(commit_of(2) < index);
}

static void
no_offer_while_membership_changes(void)
{
	uint64_t	before;

	early_cluster(IDS(1, 2, 3), 0);
	before = commit_of(2);
	change(1, IDS(1, 2), 0);
	one_round_trip();
	CHECK_EQ(commit_of(2), before);
}

static void
no_offer_unless_all_understand_it(void)
{
	uint64_t	index;

	cluster(3);
	elect(1);
	index = one_round_trip();
	CHECK(commit_of(2) < index);
}

static void
offer_and_lease_exclude_each_other(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3), 0);
	one_round_trip();
	node(1)->config.lease_reads = true;
	raft_set_config(core(1), &node(1)->config);
	elapse_one(1, HB_US);
	deliver_all(RAFT_MSG_HEARTBEAT, 1, 3);
	deliver_all(RAFT_MSG_HEARTBEAT_RESP, 3, 1);
	CHECK(!raft_lease_valid(core(1), now_us));
	settle();
	index = one_round_trip();
	CHECK(commit_of(2) < index);
	CHECK(raft_lease_valid(core(1), now_us));
}

static void
read_on_the_leader_sees_an_early_commit(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3), 0);
	index = one_round_trip();
	read_index(1, 1);
	deliver_all(RAFT_MSG_HEARTBEAT, 1, ANY);
	deliver_all(RAFT_MSG_HEARTBEAT_RESP, ANY, 1);
	CHECK(!read_of(1, 1)->done);
	deliver_all(RAFT_MSG_APPEND_RESP, 2, 1);
	CHECK(read_of(1, 1)->ok);
	CHECK_EQ(read_of(1, 1)->index, index);
}

static void
read_on_the_third_member_still_takes_one_round_trip(void)
{
	uint64_t	index;

	early_cluster(IDS(1, 2, 3), 0);
	index = one_round_trip();
	read_index(3, 1);
	deliver(RAFT_MSG_READ_INDEX, 3, 1);
	deliver(RAFT_MSG_READ_INDEX_RESP, 1, 3);
	CHECK(!read_of(3, 1)->done);
	deliver_all(RAFT_MSG_APPEND, 1, 3);
	CHECK(read_of(3, 1)->ok);
	CHECK_EQ(read_of(3, 1)->index, index);
}

/* The entry is lost, and another one gets its index. */
static void
overwrite_offered_entry(bool with_void_offer)
{
	uint64_t	index;
	RaftMsg		append = message(RAFT_MSG_APPEND, 3, 2, 0);

	early_cluster(IDS(1, 2, 3), 0);
	hold_disk(2);
	index = one_round_trip();
	append.log_term = raft_term(core(2));
	append.term = append.log_term + 1;
	append.index = index - 1;
	append.hint = with_void_offer ? index + 1 : 0;
	append.entries = entries_of(index, TERMS((int) append.term), &append.nentries);
	inject(2, append);
	release_disk(2);
	CHECK(commit_of(2) < index);
}

static void
offer_ends_with_its_term(void)
{
	overwrite_offered_entry(false);
}

/* An offer beyond the entries that came with it is ignored, and so does not replace the old one. */
static void
offer_ends_although_none_replaces_it(void)
{
	overwrite_offered_entry(true);
}

/* The follower's disk has only a part of what is offered, and that is of an earlier term. */
static void
P05_early_commit_counts_only_its_own_term(void)
{
	RaftMsg		append = message(RAFT_MSG_APPEND, 1, 2, 3);

	cluster(3);
	append.entries = entries_of(1, TERMS(1), &append.nentries);
	inject(2, append);
	hold_disk(2);
	append.index = append.log_term = 1;
	append.hint = 2;
	append.entries = entries_of(2, TERMS(3), &append.nentries);
	inject(2, append);
	CHECK_EQ(commit_of(2), 0);
}

const Test	tests_early_commit[] = {
	TEST(follower_commits_before_the_leader),
	TEST(leaders_own_entry_is_offered_on_request),
	TEST(early_commit_needs_both_disks),
	TEST(early_commit_survives_both_members),
	TEST(no_offer_among_five),
	TEST(no_offer_to_a_learner),
	TEST(no_offer_while_membership_changes),
	TEST(no_offer_unless_all_understand_it),
	TEST(offer_and_lease_exclude_each_other),
	TEST(read_on_the_leader_sees_an_early_commit),
	TEST(read_on_the_third_member_still_takes_one_round_trip),
	TEST(offer_ends_with_its_term),
	TEST(offer_ends_although_none_replaces_it),
	TEST(P05_early_commit_counts_only_its_own_term),
	{NULL, NULL}
};
