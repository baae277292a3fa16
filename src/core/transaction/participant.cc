#include "core/transaction/participant.h"

#include <algorithm>

#include "base/mutant.h"
#include "core/store/command.h"
#include "core/store/fence.h"
#include "core/store/items.h"

namespace asterias::txn {
namespace {

using What = Step::What;

constexpr size_t kGarbageDatabaseAt = 9, kGarbageIdAt = 11;
constexpr size_t kIdOriginBytes = kv::kCollectionIdBytes - 2;  // the id's group and revision

// Gives a collection that the coordinator created a new id, based on this group and revision.
Bytes with_own_id(const Bytes& bytes, size_t id_at, const kv::Context& context) {
    if (bytes.size() < id_at + kIdOriginBytes ||
        bytes.view().substr(id_at, kIdOriginBytes).find_first_not_of('\0') !=
            std::string_view::npos)
        return bytes;
    const Bytes own = kv::collection_id(context.group, context.revision, 0);
    return Bytes::copy(bytes.str().replace(id_at, kIdOriginBytes, own.view(), 0, kIdOriginBytes));
}

Result<kv::Write> localised(kv::Write write, KeyspaceId keyspace, const kv::Context& context) {
    const auto space = static_cast<kv::Space>(write.key[0]);
    if (space == kv::Space::Garbage && write.key.size() == kGarbageIdAt + kv::kCollectionIdBytes) {
        const Bytes key = with_own_id(write.key, kGarbageIdAt, context);
        write.key = Bytes::copy(kv::group_prefix(space, context.group)
                                    .str()
                                    .append(key.view().substr(kGarbageDatabaseAt)));
        return write;
    }
    if (space != kv::Space::Data && !kv::is_element(write.key.view()))
        return fail(Errc::Corrupt, "a write of another space");
    write = kv::in_keyspace(std::move(write), keyspace);
    if (space != kv::Space::Data) {
        write.key = with_own_id(write.key, kv::kDataPrefixBytes, context);
        write.until = with_own_id(write.until, kv::kDataPrefixBytes, context);
    } else if (write.until.empty() && write.key.size() < kv::kDataPrefixBytes) {
        return fail(Errc::Corrupt, "a key without a database");
    } else if (!write.record.empty()) {
        kv::Record record = TRY(kv::decode_record(write.record));
        record.commit_time = context.commit_time;
        record.version = context.revision;
        if (!kv::spread_id(record).empty()) record.value = with_own_id(record.value, 1, context);
        write.record = kv::encode(record);
    }
    return write;
}

Result<kv::Evaluation> stage(const Step& step, KeyspaceId keyspace, const kv::Context& context) {
    kv::Evaluation evaluation = TRY(decode_effects(step.data));
    for (kv::Write& write : evaluation.writes)
        write = TRY(localised(std::move(write), keyspace, context));
    for (kv::Notice& notice : evaluation.notices)
        notice.key = kv::in_keyspace({notice.key, {}}, keyspace).key;
    evaluation.grows = step.grows;
    return evaluation;
}

Result<kv::Evaluation> resolve(const Ledger& ledger, const Id& id, bool commits) {
    kv::Evaluation evaluation{kv::Reply::ok(), {}};
    const Intent* intent = ledger.intent(id);
    if (!intent) return evaluation;
    if (commits) evaluation = TRY(decode_effects(intent->effects));
    evaluation.writes.push_back(ledger.drop_intent(id));
    return evaluation;
}

kv::Evaluation settle(const Ledger& ledger, const Id& id) {
    const bool is_committed = ledger.is_committed(id);
    kv::Evaluation evaluation{kv::Reply::number(is_committed), {}};
    if (!is_committed && !ledger.is_fenced(id) && !MUTANT(transaction_aborted_without_fence))
        evaluation.writes.push_back(ledger.put_fence(id));
    return evaluation;
}

Result<kv::Evaluation> evaluate_step(const Ledger& ledger, const Step& step, KeyspaceId keyspace,
                                     const kv::Context& context) {
    const kv::Evaluation aborted{kv::Reply::error(kAborted), {}};
    switch (step.what) {
        case What::Stage:
            return ledger.intent(step.id) ? stage(step, keyspace, context) : aborted;
        case What::Commit:
            return ledger.is_fenced(step.id) ? aborted : resolve(ledger, step.id, step.commits);
        case What::Resolve:
            return resolve(ledger, step.id, step.commits);
        case What::Settle:
            return settle(ledger, step.id);
        case What::Forget:
            return kv::Evaluation{kv::Reply::ok(), {}};
        default:
            return fail(Errc::InvalidArgument, "this step is evaluated elsewhere");
    }
}

// Adds the keys that the command locks to `keys`.
std::vector<Bytes> keys_of(const kv::Command& command, std::vector<Bytes> keys) {
    command.for_each_key([&keys](const Bytes& key) { keys.push_back(key); });
    if (!command.fence.empty()) keys.push_back(kv::locked_name_of(command.fence));
    std::ranges::sort(keys);
    keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
    return keys;
}

constexpr size_t kReplyBytesGoal = 2 * 1024 * 1024;  // one more record may follow
constexpr size_t kFirstPairs = 4, kMostPairs = 256;  // of one reading

// Of what is wanted, in the keyspace of the group.
Fetched::Part read(Wanted wanted, kv::View& view, size_t& bytes) {
    Fetched::Part part;
    if (wanted.to.empty()) {
        if (auto record = view.get(wanted.from)) part.pairs.push_back({wanted.from, *record});
        bytes += part.pairs.empty() ? 0 : part.pairs.front().value.size();
        return part;
    }
    for (size_t step = kFirstPairs;; step = std::min(2 * step, kMostPairs)) {
        const std::vector<kv::Pair> found =
            view.range(wanted.from, wanted.to, step, wanted.direction);
        for (const kv::Pair& pair : found) {
            part.has_more = !part.pairs.empty() &&
                            (part.pairs.size() >= wanted.limit || bytes >= kReplyBytesGoal);
            if (part.has_more) return part;
            bytes += pair.key.size() + pair.value.size();
            part.pairs.push_back(pair);
        }
        if (found.size() < step) return part;
        if (wanted.direction == kv::Direction::Up)
            wanted.from = kv::next_key(found.back().key);
        else
            wanted.to = found.back().key;
    }
}

// A reader may have been told that the key is gone, although its record is still there. The fields
// of a hash tell only their earliest deadline.
bool has_expired(const kv::Pair& pair, int64_t since_ms, int64_t now_ms) {
    if (pair.key.empty() || pair.key[0] != static_cast<uint8_t>(kv::Space::Data)) return false;
    const auto record = kv::decode_record(pair.value);
    if (!record) return true;
    if (record->expiry_ms && record->expiry_ms <= now_ms) return record->expiry_ms >= since_ms;
    return record->type == kv::Type::Hash && record->fields_due_ms &&
           record->fields_due_ms <= now_ms;
}

// True if each fetch of `seen` has the same answer now, and nothing in it has expired since the
// encoded time. It passes on what the view throws.
// Values are compared, and not versions, because an answer may have come from an entry that was
// never committed.
bool is_still_true(const Bytes& seen, KeyspaceId keyspace, const kv::Context& context) {
    wire::Reader in(seen);
    const auto since_ms = static_cast<int64_t>(in.varint());
    while (in.ok() && !in.at_end()) {
        const Bytes wanted = in.bytes();
        const auto before = decode_fetched(in.bytes());
        const kv::Reply again = fetch(wanted, keyspace, context);
        if (!before || again.kind != kv::Reply::Kind::Bulk) return false;
        const auto now = decode_fetched(again.text);
        if (!now || now->parts != before->parts) return false;
        for (const Fetched::Part& part : now->parts)
            for (const kv::Pair& pair : part.pairs)
                if (has_expired(pair, since_ms, context.now_ms)) return false;
    }
    return in.ok();
}

}  // namespace

kv::Evaluation evaluate(const Ledger& ledger, const Step& step, KeyspaceId keyspace,
                        const kv::Context& context) {
    return evaluate_step(ledger, step, keyspace, context)
        .value_or(kv::Evaluation{kv::Reply::error(kNoStep), {}});
}

kv::Evaluation evaluate_optimistic(const Step& step, KeyspaceId keyspace,
                                   const kv::Context& context) {
    const bool is_checked = step.what == What::Fetch || !MUTANT(transaction_seen_not_checked);
    if (is_checked && !is_still_true(step.seen, keyspace, context))
        return {kv::Reply::error(kLocked), {}};
    if (step.what == What::Fetch) return {fetch(step.data, keyspace, context), {}};
    auto staged = stage(step, keyspace, context);
    if (!staged) return {kv::Reply::error(kNoStep), {}};
    staged->reply = kv::Reply::list();
    return std::move(*staged);
}

void conclude(const Ledger& ledger, const Step& step, const kv::Command& command, bool locks_all,
              kv::Evaluation& evaluation) {
    const bool has_batch = command.op == kv::Op::Batch;
    if (evaluation.reply.kind != (has_batch ? kv::Reply::Kind::Array : kv::Reply::Kind::Ok)) return;
    if (step.what == What::Commit && ledger.is_fenced(step.id)) {
        evaluation = {kv::Reply::error(kAborted), {}};
        return;
    }
    if (step.what == What::Commit && !step.participants.empty())
        evaluation.writes.push_back(ledger.put_decision(step.id, step.participants));
    for (const Id& id : step.forgotten)
        if (ledger.is_committed(id)) evaluation.writes.push_back(ledger.drop_decision(id));
    if (step.what != What::Prepare && step.what != What::Stage) return;
    const Intent* earlier = ledger.intent(step.id);
    if (!earlier && repeated_at(command)) {
        evaluation = {kv::Reply::error(kAborted), {}};
        return;
    }
    Intent intent = earlier ? *earlier : Intent{step.anchor};
    if (step.what == What::Prepare) {
        intent.locks_all |= locks_all;
        intent.keys = keys_of(command, std::move(intent.keys));
    }
    if (MUTANT(transaction_locks_nothing)) intent.keys.clear();
    intent.effects = encode_effects(evaluation);
    evaluation = {std::move(evaluation.reply), {ledger.put(step.id, intent)}};
}

Bytes encode(const std::vector<Wanted>& wanted) {
    wire::Writer out;
    for (const Wanted& one : wanted)
        out.bytes(one.from).bytes(one.to).varint(one.limit).u8(one.direction == kv::Direction::Up);
    return out.take();
}

kv::Reply fetch(const Bytes& wanted, KeyspaceId keyspace, const kv::Context& context) {
    wire::Writer out(256);
    out.varint(static_cast<uint64_t>(context.now_ms));
    size_t bytes = 0;
    for (wire::Reader in(wanted); !in.at_end() && bytes < kReplyBytesGoal;) {
        Wanted one{in.bytes(), in.bytes(), in.varint(),
                   in.u8() != 0 ? kv::Direction::Up : kv::Direction::Down};
        const auto is_data = [](const Bytes& key) {
            return key[0] == static_cast<uint8_t>(kv::Space::Data);
        };
        const bool is_valid =
            in.ok() && one.from.size() >= kv::kDataPrefixBytes &&
            (one.to.empty() ? is_data(one.from)
                            : one.from < one.to && (kv::is_element(one.from.view()) ||
                                                    (is_data(one.from) && is_data(one.to))));
        if (!is_valid) return kv::Reply::error(kNoStep);
        const kv::Write here = kv::in_keyspace({one.from, {}, one.to}, keyspace);
        const Fetched::Part part =
            read({here.key, here.until, one.limit, one.direction}, *context.view, bytes);
        out.u8(part.has_more).varint(part.pairs.size());
        for (const kv::Pair& pair : part.pairs)
            out.bytes(kv::in_keyspace({pair.key, {}}, kAnyKeyspace).key).bytes(pair.value);
    }
    return kv::Reply::bulk(out.take());
}

Result<Fetched> decode_fetched(const Bytes& bytes) {
    wire::Reader in(bytes);
    Fetched fetched{static_cast<int64_t>(in.varint()), {}};
    while (in.ok() && !in.at_end()) {
        Fetched::Part& part = fetched.parts.emplace_back();
        part.has_more = in.u8() != 0;
        for (uint64_t n = in.varint(); n > 0 && in.ok(); --n)
            part.pairs.push_back({in.bytes(), in.bytes()});
        if (part.has_more && part.pairs.empty()) in.set_failed();
    }
    if (!in.ok() || fetched.parts.empty()) return fail(Errc::Corrupt, "fetched records");
    return fetched;
}

Bytes encode(const Seen& seen, int64_t now_ms) {
    wire::Writer out;
    out.varint(static_cast<uint64_t>(now_ms));
    for (const auto& [wanted, fetched] : seen.answers)
        out.bytes(wanted).bytes(fetched);
    return out.take();
}

}  // namespace asterias::txn
