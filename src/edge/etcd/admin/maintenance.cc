// The service Maintenance: the status, alarms, hashes and Defragment.
#include <algorithm>

#include "base/checksum/crc32c.h"
#include "edge/etcd/services.h"
#include "edge/shared/gateway.h"
#include "facet/rights/check.h"

namespace asterias::edge_etcd {
namespace {

constexpr int64_t kHashedKeysAtOnce = 4096;

etcd::AlarmMember no_space_at(uint64_t member) { return {member, etcd::AlarmType::NoSpace}; }

// Without a leader, the term and the index are those of the last answer.
etcd::StatusResponse status_of(const Answered<etcd::Stepped>& read,
                               const execute::Evidence& evidence) {
    etcd::StatusResponse status{.version = {Bytes::literal(kServerVersion)},
                                .raft_index = evidence.index.value,
                                .raft_term = evidence.term.value,
                                .raft_applied_index = evidence.index.value};
    if (!read) {
        status.errors = {{Bytes::copy(read.error().message)}};
        return status;
    }
    const etcd::Size size = size_in(*read);
    status.leader = evidence.leader.value;
    status.db_size = status.db_size_in_use = size.bytes;
    for (const uint64_t member : size.alarms)
        status.errors.push_back(
            {Bytes::copy("memberID:" + std::to_string(member) + " alarm:NOSPACE ")});
    return status;
}

// A full disk or quota refuses writes only while it is full, and so stores no alarm. The node lists
// one for itself, which ends soon after the last refusal.
bool has_met_full_store(const EtcdParts& parts) {
    return parts.gateway.now() < parts.options.node->full_until.load();
}

void list_alarms(EtcdCall& call, const etcd::Stepped& read) {
    std::vector<uint64_t> members = size_in(read).alarms;
    const uint64_t own = call.parts().gateway.about.node;
    if (has_met_full_store(call.parts()) && !std::ranges::count(members, own))
        members.push_back(own);
    etcd::AlarmResponse response;
    std::ranges::transform(members, std::back_inserter(response.alarms), no_space_at);
    call.answer(read.revision, etcd::encode(response));
}

struct Hashing {
    etcd::RangeRequest rest;  // the keys that are still to be read
    etcd::HashKVResponse response;
    int64_t present;  // the revision of the store at the beginning
};

void hash_pages(EtcdCall& call, const Hashing& hashing) {
    call.parts().backend.step(
        etcd::Step::Page, etcd::Effect::Reads, etcd::encode(hashing.rest),
        call.then<etcd::Stepped>(
            [next = hashing](EtcdCall& same, const etcd::Stepped& read) mutable {
                const auto page = etcd::decode<etcd::RangeResponse>(read.message, SIZE_MAX);
                if (!page) return same.fail({Code::Internal, page.error().context});
                for (const etcd::KeyValue& one : page->kvs)
                    next.response.hash = crc32c(etcd::encode(one).view(), next.response.hash);
                const Bytes rest = etcd::decode<etcd::Remainder>(read.message, SIZE_MAX)
                                       .value_or(etcd::Remainder())
                                       .key;
                if (rest.empty() && (!page->more || page->kvs.empty()))
                    return same.answer(next.present, etcd::encode(next.response));
                next.rest.key = !rest.empty() ? rest : etcd::KeyRange::of(page->kvs.back().key).end;
                hash_pages(same, next);
            }));
}

// The hash covers the keys as of one revision. Earlier versions stay out, because the sweep after a
// compaction would change the hash of a revision while it runs.
void hash_keys(EtcdCall& call, int64_t revision, bool shows_compaction) {
    if (!may(call.user(), etcd::Use::Read, {})) return call.fail(call.denial({}));
    call.parts().backend.step(
        etcd::Step::Size, etcd::Effect::Reads, {},
        call.then<etcd::Stepped>(
            [revision, shows_compaction](EtcdCall& same, const etcd::Stepped& read) {
                const Bytes zero = Bytes::literal({"\0", 1});
                const int64_t compacted = size_in(read).compacted;
                hash_pages(
                    same, {{zero, zero, kHashedKeysAtOnce, revision > 0 ? revision : read.revision},
                           {.compact_revision = !shows_compaction ? 0
                                                : compacted > 0   ? compacted
                                                                  : -1},
                           read.revision});
            }));
}

}  // namespace

etcd::Size size_in(const etcd::Stepped& read) {
    return etcd::decode<etcd::Size>(read.message).value_or(etcd::Size());
}

void serve_status(EtcdCall& call, const Bytes&) {
    call.parts().backend.step(
        etcd::command_of(etcd::Step::Size, etcd::Effect::Reads),
        [self = call.weak()](const Answered<etcd::Stepped>& read) {
            EtcdCall* same = self.get();
            if (!same) return;
            const Backend& backend = same->parts().backend;
            same->answer(backend.revision(), etcd::encode(status_of(read, backend.evidence())));
        },
        Backend::TimeoutKind::Brief);
}

// An alarm stops the writes of all users, as a quota does, so it needs the same right.
void serve_alarm(EtcdCall& call, const Bytes& bytes) {
    using Action = etcd::AlarmRequest::Action;
    const auto request = read_request<etcd::AlarmRequest>(call, bytes);
    if (!request) return;
    const bool is_corrupt = request->alarm == etcd::AlarmType::Corrupt;
    if (request->action == Action::Get && !is_corrupt)
        return call.parts().backend.step(etcd::Step::Size, etcd::Effect::Reads, {},
                                         call.then<etcd::Stepped>(list_alarms));
    const users::Rights* rules = call.user().restrictions();
    if (request->action != Action::Get &&
        (call.user().reads_only || (rules && !rights::may_operate(*rules))))
        return call.fail(call.denial({}));
    if (request->action == Action::Activate && is_corrupt)
        return call.fail({Code::Unimplemented,
                          "asterias has no alarm CORRUPT, and repairs damaged replicas by itself: "
                          "run asterias verify"});
    if (request->alarm != etcd::AlarmType::NoSpace)
        return pass_on(call, etcd::Step::Revision, etcd::Effect::Reads, {});
    if (request->action == Action::Deactivate && request->member == call.parts().gateway.about.node)
        call.parts().options.node->full_until.store({});
    pass_on(call, etcd::Step::Alarm, etcd::Effect::Frees, etcd::encode(*request));
}

void serve_hash(EtcdCall& call, const Bytes&) { hash_keys(call, 0, false); }

void serve_hash_kv(EtcdCall& call, const Bytes& bytes) {
    if (const auto request = read_request<etcd::HashKVRequest>(call, bytes))
        hash_keys(call, request->revision, true);
}

// The engine frees the space of compacted revisions by itself, so only the header is answered.
void serve_defragment(EtcdCall& call, const Bytes&) {
    pass_on(call, etcd::Step::Revision, etcd::Effect::Reads, {});
}

}  // namespace asterias::edge_etcd
