#include "core/standby/group.h"

#include <algorithm>

#include "base/mutant.h"
#include "core/catalogue/changes.h"
#include "core/recovery/plan.h"
#include "core/store/command.h"
#include "core/store/items.h"
#include "core/stream/rows.h"
#include "core/stream/types.h"
#include "core/transaction/ledger.h"
#include "core/transaction/step.h"

namespace asterias::standby {
namespace {

using catalogue::Boundary;

constexpr size_t kTransactionIdAt = 10;  // in a key of kv::Space::Prepared
constexpr size_t kGarbageKeyBytes = 11 + kv::kCollectionIdBytes;
constexpr char kProgressRow = 'p', kBatchRow = 'b', kIntentRow = 'i';

std::unexpected<Error> out_of_turn() {
    return fail(Errc::Conflict, "the order does not fit the state of the group");
}

kv::Write deletion_of_all(const Bytes& prefix) { return {prefix, {}, kv::after_prefix(prefix)}; }

Result<std::vector<kv::Write>> writes_in(const Bytes& encoded) {
    wire::Reader in(encoded);
    std::vector<kv::Write> writes = kv::read_writes(in);
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "a batch is malformed");
    return writes;
}

// Evaluates one order. After an error, nothing of it counts.
class Evaluating {
public:
    Evaluating(const Boundary& now, const Order& order, const kv::Context& context)
        : order_(order),
          view_(*context.view),
          group_(context.group),
          keyspace_(catalogue::keyspace_of(context.group)),
          entry_(now.role.entry_of(context.revision)),
          before_(now),
          next_(now) {}

    Result<kv::Evaluation> run() {
        if (order_.epoch < next_.role.epoch) return fail(Errc::Conflict, std::string(kTakenOver));
        next_.role.epoch = order_.epoch;
        if (next_.role.is_standby()) progress_ = TRY(stream::decode<Progress>(row(kProgressRow)));
        const Progress stored = progress_;
        TRY(carry_out());
        if (next_.role.is_standby() && (progress_ != stored || has_cleared_))
            writes_.push_back({key_of(kProgressRow), stream::encode(progress_)});
        if (next_ != before_) writes_.push_back({boundary_key_, catalogue::encode(next_)});
        const Report report{next_.role.state, next_.role.since, std::move(progress_)};
        return kv::Evaluation{kv::Reply::bulk(stream::encode(report)), std::move(writes_)};
    }

private:
    Result<> carry_out() {
        RoleState& state = next_.role.state;
        switch (order_.verb) {
            case Verb::Close:
                if (state != RoleState::Serves) return {};
                state = RoleState::Closed;
                next_.role.since = entry_;
                return {};
            case Verb::Reopen:
                if (state == RoleState::Closed) state = RoleState::Serves;
                return {};
            case Verb::Follow:
                if (!next_.role.is_standby() || progress_.pairing != order_.pairing) follow();
                return {};
            case Verb::Hide:
                if (!next_.role.is_standby()) break;
                state = RoleState::Applies;
                return {};
            case Verb::Promote:
                if (state == RoleState::Closed) break;
                if (state != RoleState::Serves) promote();
                return {};
            case Verb::Stage:
                if (!next_.role.is_standby() || order_.batch != progress_.staged + 1) break;
                return stage();
            case Verb::Apply:
                if (state != RoleState::Applies || order_.batch > progress_.staged) break;
                return apply();
            case Verb::Settle:
                if (state != RoleState::Applies) break;
                return settle();
        }
        return out_of_turn();
    }

    // --- the rows of a following group

    Bytes key_of(char kind, std::string_view rest = {}) const {
        return Bytes::copy(
            (catalogue::changes_prefix(keyspace_).str() + '\xff' + kind).append(rest));
    }
    Bytes batch_key(uint64_t number) const {
        BytesBuilder rest(8);
        kv::append_big_endian(rest, number, 8);
        return key_of(kBatchRow, rest.take().view());
    }
    Bytes row(char kind, std::string_view rest = {}) {
        return view_.get(key_of(kind, rest)).value_or(Bytes());
    }
    void clear_own_rows() {
        writes_.push_back(deletion_of_all(catalogue::changes_prefix(keyspace_)));
        progress_.applied = progress_.staged;
        progress_.intents.clear();
        progress_.decisions.clear();
        has_cleared_ = true;
    }

    // --- roles

    void follow() {
        const bool goes_on = next_.role.state == RoleState::Closed && order_.position;
        next_.role.state = goes_on ? RoleState::Follows : RoleState::Copies;
        progress_ = {.pairing = order_.pairing,
                     .cursor = {.after = order_.position, .is_copying = !goes_on}};
        clear_own_rows();
    }

    // A move that was under way begins again, because the changes that its sources had tracked stay
    // at the primary. Its targets may have keys that were deleted since.
    void promote() {
        const bool is_partial = next_.role.state == RoleState::Copies;
        if (is_partial || (next_.filling && !next_.filling.complete)) delete_data();
        if (is_partial) next_ = {.fenced = {}, .role = next_.role};
        next_.filling.cursors.clear();
        if (!next_.tracked.empty()) next_.tracked_since = entry_;
        clear_own_rows();
        progress_ = {.source_offset = progress_.source_offset};
        lift_revisions();
        catalogue::Role& role = next_.role;
        // Facets take this jump for a recovery, and skip the offsets and IDs that may be lost.
        if (const uint64_t entry = entry_.value + role.entry_offset; order_.is_forced)
            role.entry_offset += 2 * recovery::kIndexJump - entry % recovery::kIndexJump;
        if (MUTANT(promotion_keeps_revisions)) role.entry_offset = 0;
        role.state = RoleState::Serves;
        role.since = entry_;
    }

    // Also before reads: a command takes each collection with its own revision for a new one.
    void lift_revisions() {
        const uint64_t least = order_.position.value + progress_.source_offset + 1;
        if (least > entry_.value)
            next_.role.entry_offset = std::max(next_.role.entry_offset, least - entry_.value);
    }

    // The collections will come back under their ids. A range that begins within a database makes
    // the leader's cache forget all their elements, which it need not do after a flush.
    void delete_data() {
        for (const Bytes& prefix : kv::content_prefixes(group_, keyspace_)) {
            const auto space = static_cast<kv::Space>(prefix[0]);
            if (kv::is_element(prefix.view()))
                writes_.push_back(
                    {kv::element_key(prefix, {"\0\0\0", 3}), {}, kv::after_prefix(prefix)});
            else if (space == kv::Space::Data || space == kv::Space::Fences ||
                     space == kv::Space::Garbage || space == kv::Space::Requests ||
                     space == kv::Space::Scripts)
                writes_.push_back(deletion_of_all(prefix));
        }
    }

    // --- staging

    // Only what passes here is ever applied, so no write of the other site can stop a replica.
    bool is_acceptable(const kv::Write& write) const {
        const auto space = static_cast<kv::Space>(write.key[0]);
        const bool is_range = !write.until.empty();
        if (is_range && (write.until <= write.key || !write.record.empty())) return false;
        if (space == kv::Space::Garbage || space == kv::Space::Deadlines) {
            const Bytes prefix = kv::group_prefix(space, group_);
            if (!write.key.view().starts_with(prefix.view())) return false;
            if (is_range) return write.until <= kv::after_prefix(prefix);
            return space == kv::Space::Deadlines || write.key.size() == kGarbageKeyBytes;
        }
        const auto has_it = [&write](const stream::KeyRange& range) {
            return range.from <= write.key && write.key < range.until && write.until <= range.until;
        };
        if (std::ranges::none_of(carried_, has_it)) return false;
        if (space == kv::Space::Meta) return !is_range && catalogue::decode_boundary(write.record);
        if (space == kv::Space::Prepared) return !is_range && txn::Ledger(group_).note(write);
        if (is_range) return true;
        if (space == kv::Space::Data)
            return write.key.size() >= kv::kDataPrefixBytes &&
                   (write.record.empty() || kv::decode_record(write.record));
        return !kv::is_element(write.key.view()) || write.key.size() >= kv::kElementPrefixBytes;
    }

    Result<std::vector<kv::Write>> checked(std::vector<kv::Write> writes) const {
        for (const kv::Write& write : writes)
            if (!is_acceptable(write))
                return fail(Errc::Corrupt, "the primary has sent a write that cannot be applied");
        return writes;
    }

    Result<> stage() {
        std::vector<kv::Write> batch = TRY(writes_in(order_.writes));
        batch = TRY(checked(std::move(batch)));
        if (order_.wipes) clear_own_rows();
        const bool changes_nothing =
            batch.empty() && !order_.wipes && progress_.applied == progress_.staged;
        progress_.staged = order_.batch;
        progress_.cursor = order_.cursor;
        if (changes_nothing || next_.role.state == RoleState::Copies ||
            MUTANT(standby_applies_unstaged)) {
            progress_.applied = order_.batch;
            take_batch(order_.wipes, std::move(batch));
            return {};
        }
        wire::Writer stored(order_.writes.size() + 1);
        stored.u8(order_.wipes).raw(order_.writes.view());
        writes_.push_back({batch_key(order_.batch), stored.take()});
        return {};
    }

    // --- applying

    // Whether so many more bytes belong into this order, which always takes its first piece.
    bool takes(size_t bytes) {
        const bool has_room = taken_bytes_ == 0 || (taken_bytes_ + bytes <= kBatchBytes &&
                                                    writes_.size() < kBatchWrites);
        if (has_room) taken_bytes_ += bytes;
        return has_room;
    }

    Result<> apply() {
        while (progress_.applied < order_.batch) {
            const Bytes key = batch_key(progress_.applied + 1);
            const Bytes stored = view_.get(key).value_or(Bytes());
            if (stored.empty()) return fail(Errc::Corrupt, "a staged batch is missing");
            if (!takes(stored.size())) return {};
            std::vector<kv::Write> batch = TRY(writes_in(stored.suffix(1)));
            take_batch(stored[0] != 0, std::move(batch));
            writes_.push_back({key, {}});
            ++progress_.applied;
        }
        lift_revisions();
        if (progress_.intents.empty()) next_.role.state = RoleState::Follows;
        return {};
    }

    void take_batch(bool wipes, std::vector<kv::Write> batch) {
        if (wipes) {
            delete_data();
            next_ = {.fenced = {}, .role = next_.role};
            progress_.source_offset = 0;
        }
        for (kv::Write& write : batch) {
            if (write.key[0] == static_cast<uint8_t>(kv::Space::Prepared))
                take_record_of_transaction(write);
            else if (write.key == boundary_key_)
                take_boundary(catalogue::decode_boundary(write.record).value());
            else
                writes_.push_back(std::move(write));
        }
    }

    // Its entries are those of the primary's log, and get numbers of this one.
    void take_boundary(Boundary taken) {
        progress_.source_offset = std::exchange(taken.role, next_.role).entry_offset;
        for (const auto member :
             {&Boundary::tracked_since, &Boundary::retired_at, &Boundary::filled_at})
            if (taken.*member) taken.*member = next_.*member ? next_.*member : entry_;
        next_ = std::move(taken);
    }

    // A fence concerns only the coordinators of the primary.
    void take_record_of_transaction(const kv::Write& write) {
        txn::Ledger ledger(group_);
        const Bytes kind = write.key.slice(0, kTransactionIdAt);
        const Bytes id = write.key.suffix(kTransactionIdAt);
        const bool stays = !write.record.empty();
        if (ledger.drop_decision({}).key.view().starts_with(kind.view())) {
            std::erase(progress_.decisions, id);
            if (stays) progress_.decisions.push_back(id);
        } else if (ledger.drop_intent({}).key.view().starts_with(kind.view())) {
            if (forget_intent(id) || stays)
                writes_.push_back({key_of(kIntentRow, id.view()), write.record});
            if (stays && ledger.note(write))
                progress_.intents.push_back({id, ledger.unfinished().front().anchor});
        }
    }

    bool forget_intent(const Bytes& id) {
        return std::erase_if(progress_.intents, [&id](const auto& one) { return one.id == id; }) >
               0;
    }

    // The primary resolves the intent later, with the same writes. Its keys are locked until then.
    Result<> settle() {
        for (const Bytes& id : order_.committed) {
            if (std::ranges::count(progress_.intents, id, &Prepared::id) == 0) continue;
            const Bytes record = row(kIntentRow, id.view());
            if (!takes(record.size())) return {};
            wire::Reader id_reader(id);
            const txn::Id decoded = txn::read_id(id_reader);
            txn::Ledger ledger(group_);
            TRY(ledger.note({ledger.drop_intent(decoded).key, record}));
            const txn::Intent* intent = ledger.intent(decoded);
            if (!intent) return fail(Errc::Corrupt, "an intent of the primary is missing");
            kv::Evaluation effects = TRY(txn::decode_effects(intent->effects));
            std::vector<kv::Write> batch = TRY(checked(std::move(effects.writes)));
            take_batch(false, std::move(batch));
            forget_intent(id);
            writes_.push_back({key_of(kIntentRow, id.view()), {}});
        }
        next_.role.state = RoleState::Follows;
        return {};
    }

    const Order& order_;
    kv::View& view_;
    const GroupId group_;
    const KeyspaceId keyspace_;
    const LogIndex entry_;
    const Bytes boundary_key_ = catalogue::boundary_key(group_);
    const std::vector<stream::KeyRange> carried_ = stream::carried_ranges(group_);
    const Boundary& before_;
    Boundary next_;
    Progress progress_;
    std::vector<kv::Write> writes_;
    size_t taken_bytes_ = 0;
    bool has_cleared_ = false;
};

constexpr std::string_view kBetweenMoments =
    "TRYAGAIN nothing was done: this standby is applying the changes of its primary";

bool is_write_of_client(const kv::Command& command) {
    if (!command.is_step()) return command.is_write();
    return !command.fence.empty() || std::ranges::any_of(command.batch, &kv::Command::is_write);
}

}  // namespace

kv::Evaluation evaluate(const Boundary& now, const kv::Command& command,
                        const kv::Context& context) {
    const Result<Order> order = order_of(command);
    auto evaluation = order ? Evaluating(now, *order, context).run()
                            : Result<kv::Evaluation>(std::unexpected(order.error()));
    if (evaluation) return std::move(*evaluation);
    const std::string text = "ERR nothing was done: " + evaluation.error().context;
    return {{kv::Reply::Kind::Error, 0, Bytes::copy(text), {}}, {}};
}

std::string_view refusal_of(const catalogue::Role& role, const kv::Command& command) {
    if (is_order(command)) return {};
    if (is_write_of_client(command)) return kReadOnly;
    const bool reads_keys = command.op < kv::Op::Step;
    const bool opens_view = kv::is_backup_step(command, kv::ViewStep::Open) ||
                            kv::is_backup_step(command, kv::CutStep::Freeze);
    if ((reads_keys || opens_view) && role.state == RoleState::Copies) return kStillCopying;
    // The view would have half a moment. It cannot wait, because its backup holds other groups.
    if (opens_view && role.is_between_moments()) return kBetweenMoments;
    // If it waited, it would keep its locks in other groups, and their order Hide waits for those.
    if (role.is_between_moments() && command.is_step() &&
        (reads_keys || txn::is_optimistic(command)))
        return txn::kLocked;
    return {};
}

bool waits_for_moment(const catalogue::Role& role, const kv::Command& command) {
    return role.is_between_moments() && !command.for_group();
}

void keep_from_writing(const kv::Command& command, kv::Evaluation& evaluation) {
    if (is_order(command)) return;
    const auto count_in = [&evaluation](kv::Space space, bool only_puts) {
        return static_cast<uint64_t>(std::ranges::count_if(evaluation.writes, [=](const auto& w) {
            return w.key[0] == static_cast<uint8_t>(space) &&
                   (!only_puts || !w.record.empty() || !w.until.empty());
        }));
    };
    // The coordinator has evaluated these writes, so the command does not show them.
    const bool is_staged =
        command.op == kv::Op::Step || (command.is_step() && txn::is_optimistic(command));
    if (is_staged && (count_in(kv::Space::Data, true) > 0 ||
                      count_in(kv::Space::Data, false) > evaluation.expired))
        evaluation = {kv::Reply::error(kReadOnly), {}};
    std::erase_if(evaluation.writes, [](const kv::Write& write) {
        return write.key[0] != static_cast<uint8_t>(kv::Space::Prepared);
    });
    evaluation.expired = 0;
    evaluation.notices.clear();
}

}  // namespace asterias::standby
