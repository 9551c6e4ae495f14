/*-------------------------------------------------------------------------
 *
 * wire.c
 *		Wire formats of the messages in worker.h (see lib/message.h).
 *
 * Messages are encoded and decoded at the boundary, so the rest of the worker
 * deals only with structs. A new field must be added at the end of its table,
 * wherever it is in the struct.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/applied.h"
#include "node/raft_worker/floors.h"
#include "node/raft_worker/unsent.h"
#include "node/raft_worker/worker.h"

static const MessageField forward_fields[] = {
	INT_FIELD(WireForward, term),
	XACT_ID_FIELDS(WireForward, xact_id),
	TIMESTAMP_FIELDS(WireForward, timestamp),
	INT_FIELD(WireForward, age_us),
	INT_FIELD(WireForward, is_repeated),
};

static const MessageField withdraw_fields[] = {
	INT_FIELD(WireWithdraw, term),
	XACT_ID_FIELDS(WireWithdraw, xact_id),
};

static const MessageField verdict_fields[] = {
	INT_FIELD(WireVerdict, term),
	XACT_ID_FIELDS(WireVerdict, xact_id),
	INT_FIELD(WireVerdict, verdict),
	INT_FIELD(WireVerdict, conflict_node),
	INT_FIELD(WireVerdict, conflict_key),
	INT_FIELD(WireVerdict, conflict_index),
	TEXT_FIELD(WireVerdict, message),
};

static const MessageField ping_fields[] = {
	INT_FIELD(WirePing, sent_us),
	INT_FIELD(WirePing, wall_us),
	INT_FIELD(WirePing, applied_index),
	INT_FIELD(WirePing, committed_index),
	INT_FIELD(WirePing, last_index),
	INT_FIELD(WirePing, known_index),
	INT_FIELD(WirePing, incarnation),
	INT_FIELD(WirePing, recovering),
	TEXT_FIELD(WirePing, version),
	INT_FIELD(WirePing, tablesync_index),
	INT_FIELD(WirePing, sql_port),
	BYTES_FIELD(WirePing, sql_login.key),
	TEXT_FIELD(WirePing, socket_dir),
	INT_FIELD(WirePing, stopped_index),
	TEXT_FIELD(WirePing, stopped_reason),
	INT_FIELD(WirePing, report.server_version),
	INT_FIELD(WirePing, report.sends_clear_text),
	INT_FIELD(WirePing, report.clock_fenced),
	INT_FIELD(WirePing, report.clock_offset_us),
	INT_FIELD(WirePing, report.disk_free),
	INT_FIELD(WirePing, report.disk_size),
	INT_FIELD(WirePing, report.certificate_expires),
	INT_FIELD(WirePing, report.commits),
	INT_FIELD(WirePing, report.conflicts),
	INT_FIELD(WirePing, report.copied_bytes),
	INT_FIELD(WirePing, report.copy_total),
	TEXT_FIELD(WirePing, report.copy_phase),
	TEXT_FIELD(WirePing, report.not_reached),
	TEXT_FIELD(WirePing, report.detail),
	INT_FIELD(WirePing, idle),
	INT_FIELD(WirePing, report.catalog_version),
	INT_FIELD(WirePing, report.cluster_version),
	INT_FIELD(WirePing, report.worker_shortage_s),
	BYTES_FIELD(WirePing, sql_login.mask),
	BYTES_FIELD(WirePing, sql_login.check),
	INT_FIELD(WirePing, sql_login.certificate),
	INT_FIELD(WirePing, ticket.removals),
	BYTES_FIELD(WirePing, ticket.random),
	BYTES_FIELD(WirePing, removed),
	TEXT_FIELD(WirePing, report.sql_failure),
	INT_FIELD(WirePing, report.lacks_archive),
	INT_FIELD(WirePing, backlog.us),
	INT_FIELD(WirePing, backlog.ns_per_byte),
	INT_FIELD(WirePing, backlog.is_behind),
	INT_FIELD(WirePing, backlog.log_is_full),
	INT_FIELD(WirePing, report.max_prepared),
	INT_FIELD(WirePing, report.failed_prepares),
	INT_FIELD(WirePing, report.has_lz4),
	TEXT_FIELD(WirePing, report.slots),
	TEXT_FIELD(WirePing, address),
	INT_FIELD(WirePing, report.registers_unchecked),
	INT_FIELD(WirePing, report.writer_fitness),
	INT_FIELD(WirePing, writer.admitted),
	INT_FIELD(WirePing, writer.retired),
	INT_FIELD(WirePing, report.merge_stalled_s),
	INT_FIELD(WirePing, report.writer_obstacle),
	TEXT_FIELD(WirePing, report.writer_detail),
	INT_FIELD(WirePing, report.lacks_log_space),
	INT_FIELD(WirePing, report.log_room),
	TEXT_FIELD(WirePing, report.certificate_trouble),
	INT_FIELD(WirePing, report.causes),
	INT_FIELD(WirePing, report.inventory_checksum),
	INT_FIELD(WirePing, report.maintenance_jobs),
	INT_FIELD(WirePing, report.maintenance_index),
	TEXT_FIELD(WirePing, report.maintenance_trouble),
	TEXT_FIELD(WirePing, report.repair_obstacle),
	TEXT_FIELD(WirePing, report.failing_job),
	INT_FIELD(WirePing, report.log_awaits_tables),
	INT_FIELD(WirePing, report.writer_since),
	INT_FIELD(WirePing, report.exposed),
};

static const MessageField pong_fields[] = {
	INT_FIELD(WirePong, sent_us),
	INT_FIELD(WirePong, wall_us),
	INT_FIELD(WirePong, clock_us),
	INT_FIELD(WirePong, lead_us),
	INT_FIELD(WirePong, applied_index),
};

static const MessageField admin_fields[] = {
	INT_FIELD(WireAdmin, id),
	INT_FIELD(WireAdmin, kind),
	TEXT_FIELD(WireAdmin, name),
	TEXT_FIELD(WireAdmin, address),
	INT_FIELD(WireAdmin, change.what),
	INT_FIELD(WireAdmin, change.kind),
	INT_FIELD(WireAdmin, change.priority),
	TEXT_FIELD(WireAdmin, change.zone),
	INT_FIELD(WireAdmin, change.conf_index),
};

static const MessageField admin_reply_fields[] = {
	INT_FIELD(WireAdminReply, id),
	INT_FIELD(WireAdminReply, sqlstate),
	TEXT_FIELD(WireAdminReply, message),
};

static const MessageField ask_fields[] = {
	INT_FIELD(WireAsk, id),
	XACT_ID_FIELDS(WireAsk, xact_id),
	INT_FIELD(WireAsk, origin),
	INT_FIELD(WireAsk, decide),
	INT_FIELD(WireAsk, absent_upto),
	INT_FIELD(WireAsk, may_abort),
};

static const MessageField answer_fields[] = {
	INT_FIELD(WireAnswer, id),
	INT_FIELD(WireAnswer, xact_status),
	TEXT_FIELD(WireAnswer, role),
};

static const MessageField applied_ask_fields[] = {
	INT_FIELD(WireAppliedAsk, from),
	INT_FIELD(WireAppliedAsk, upto),
};

static const MessageField applied_fields[] = {
	INT_FIELD(WireApplied, index),
};

static const MessageField trial_fields[] = {
	XACT_ID_FIELDS(WireTrial, id),
};

static const MessageField floor_fields[] = {
	INT_FIELD(WireFloor, term),
	INT_FIELD(WireFloor, floor),
	INT_FIELD(WireFloor, pid),
	INT_FIELD(WireFloor, is_in_use),
};

static const MessageField watermark_fields[] = {
	INT_FIELD(Watermark, word),
	INT_FIELD(Watermark, index),
	INT_FIELD(Watermark, holder),
	INT_FIELD(Watermark, holder_pid),
	INT_FIELD(Watermark, holder_is_silent),
	INT_FIELD(Watermark, is_in_use),
};

static const MessageField unsent_ask_fields[] = {
	INT_FIELD(WireUnsentAsk, asked_us),
	INT_FIELD(WireUnsentAsk, is_urgent),
};

static const MessageField unsent_fields[] = {
	INT_FIELD(WireUnsent, asked_us),
	INT_FIELD(WireUnsent, state.written),
	INT_FIELD(WireUnsent, state.sent),
	INT_FIELD(WireUnsent, state.sent_index),
	INT_FIELD(WireUnsent, state.merged_index),
	INT_FIELD(WireUnsent, can_send),
};

static const MessageField join_fields[] = {
	INT_FIELD(WireJoin, version),
	INT_FIELD(WireJoin, probe),
	INT_FIELD(WireJoin, replace),
	BYTES_FIELD(WireJoin, instance),
	TEXT_FIELD(WireJoin, name),
	TEXT_FIELD(WireJoin, address),
	INT_FIELD(WireJoin, catalog_version),
	INT_FIELD(WireJoin, former_id),
	INT_FIELD(WireJoin, ticket.removals),
	BYTES_FIELD(WireJoin, ticket.random),
	INT_FIELD(WireJoin, has_left),
	INT_FIELD(WireJoin, has_kind),
	INT_FIELD(WireJoin, kind),
};

static const MessageField join_reply_fields[] = {
	INT_FIELD(WireJoinReply, sqlstate),
	INT_FIELD(WireJoinReply, id),
	BYTES_FIELD(WireJoinReply, cluster_id),
	TEXT_FIELD(WireJoinReply, address),
	TEXT_FIELD(WireJoinReply, message),
	INT_FIELD(WireJoinReply, conf_index),
	TEXT_FIELD(WireJoinReply, name),
	INT_FIELD(WireJoinReply, sql_port),
	BYTES_FIELD(WireJoinReply, sql_login.key),
	TEXT_FIELD(WireJoinReply, socket_dir),
	BYTES_FIELD(WireJoinReply, sql_login.mask),
	BYTES_FIELD(WireJoinReply, sql_login.check),
	INT_FIELD(WireJoinReply, sql_login.certificate),
	INT_FIELD(WireJoinReply, standing),
	INT_FIELD(WireJoinReply, list_checksum),
	INT_FIELD(WireJoinReply, kind),
	TEXT_FIELD(WireJoinReply, database),
	TEXT_FIELD(WireJoinReply, superuser),
	INT_FIELD(WireJoinReply, is_encrypted),
};

static const MessageFormat formats[] = {
	[WIRE_FORWARD] = MESSAGE_FORMAT(WireForward, forward_fields),
	[WIRE_VERDICT] = MESSAGE_FORMAT(WireVerdict, verdict_fields),
	[WIRE_PING] = MESSAGE_FORMAT(WirePing, ping_fields),
	[WIRE_PONG] = MESSAGE_FORMAT(WirePong, pong_fields),
	[WIRE_ADMIN] = MESSAGE_FORMAT(WireAdmin, admin_fields),
	[WIRE_ADMIN_REPLY] = MESSAGE_FORMAT(WireAdminReply, admin_reply_fields),
	[WIRE_ASK] = MESSAGE_FORMAT(WireAsk, ask_fields),
	[WIRE_ANSWER] = MESSAGE_FORMAT(WireAnswer, answer_fields),
	[WIRE_APPLIED_ASK] = MESSAGE_FORMAT(WireAppliedAsk, applied_ask_fields),
	[WIRE_APPLIED] = MESSAGE_FORMAT(WireApplied, applied_fields),
	[WIRE_WITHDRAW] = MESSAGE_FORMAT(WireWithdraw, withdraw_fields),
	[WIRE_FLOOR] = MESSAGE_FORMAT(WireFloor, floor_fields),
	[WIRE_WATERMARK] = MESSAGE_FORMAT(Watermark, watermark_fields),
	[WIRE_UNSENT_ASK] = MESSAGE_FORMAT(WireUnsentAsk, unsent_ask_fields),
	[WIRE_UNSENT] = MESSAGE_FORMAT(WireUnsent, unsent_fields),
	[WIRE_TRIAL] = MESSAGE_FORMAT(WireTrial, trial_fields),
	[WIRE_TRIAL_ANSWER] = MESSAGE_FORMAT(WireTrial, trial_fields),
	[WIRE_JOIN] = MESSAGE_FORMAT(WireJoin, join_fields),
	[WIRE_JOIN_REPLY] = MESSAGE_FORMAT(WireJoinReply, join_reply_fields),
};

const MessageFormat *
wire_format(uint8 type)
{
	return type < lengthof(formats) && formats[type].fields != NULL ? &formats[type] : kinds_format(type);
}

void
wire_check(void)
{
	for (int i = 0; i < lengthof(formats); i++)
		if (formats[i].fields != NULL && !message_format_is_complete(&formats[i]))
			elog(FATAL, "format of message %d lacks a field", i);
}

Size
wire_encode(uint8 type, const void *message, uint8 *out)
{
	const MessageFormat *format = wire_format(type);

	Assert(format != NULL && message_bound(format) <= WIRE_MAX_FIELDS);
	return message_encode(format, message, out);
}
