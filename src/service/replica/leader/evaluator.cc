// The leader's half of the driver: rounds of evaluation, and their entries.
#include "service/replica/leader/evaluator.h"

#include <algorithm>

#include "base/mutant.h"
#include "core/catalogue/restore.h"
#include "core/catalogue/units.h"
#include "core/standby/group.h"
#include "core/standby/orders.h"
#include "core/store/calls.h"
#include "core/store/items.h"
#include "facet/all/evaluate.h"
#include "facet/script/call.h"
#include "service/execute/execute.h"
#include "service/replica/driver/bulk_window.h"
#include "service/replica/driver/group.h"
#include "service/replica/leader/round.h"
#include "service/replica/limits.def"

namespace asterias::replica {
namespace {
constexpr size_t kEntryBytesMax = 512 * 1024;  // soft: one command may exceed it
constexpr size_t kEntryHeadBytes = 64;         // of an entry without commands
// Removals in one round: some 0.3 ms.
constexpr size_t kRemovalsMax = 256, kRemovalBytesMax = 64 * 1024;
constexpr size_t kIntentBytesMax = 4 * 1024 * 1024;  // beside the effects in it
constexpr size_t kHeldKeysMax = 64;                  // that a removal is compared with
constexpr errors::Text kTooManyRecords{
    "ERR this command stores more than 262144 records (effects-records-max); use several",
    errors::WorkTooLarge};
constexpr std::string_view kBeyondShare =
    "TRYAGAIN nothing was done: the long commands of this application have used up its share of "
    "the keyspace's time (application-time-credit). Send fewer of them at once";
// Kept in any case: what would stand for it is no shorter.
constexpr size_t kShortReply = 256;
static_assert(kShortReply > 2 * execute::kUnknownResult.size());
// The work that a write counts as. A flush counts as more: it forgets when keys were deleted.
constexpr size_t kWriteWork = 1024, kFlushWork = 32 * 1024;
constexpr uint8_t kSpoiledMax = 2;  // evaluations in vain, before nothing may overtake a command
// The labels of entries rise, unless they are so far ahead of the leader's clock.
constexpr uint64_t kLabelAheadMax = uint64_t{60'000'000} << 12;
// On a standby, a command without a stream gets this one. Otherwise it would hold up the queue,
// with the orders that the reads in the lanes wait for.
constexpr uint64_t kStandInStream = UINT64_MAX;

constexpr feed::Cause kEvicted{"evicted", 'e'}, kExpired{"expired", 'x'};

// A feed that reads the log of `default` later must learn that keys were elsewhere for a while.
feed::Events events_of(const kv::Command& command, const kv::Evaluation& evaluation) {
    const bool is_order = command.op == kv::Op::Boundary && !standby::is_order(command);
    // The keys stay as they are for their readers.
    if (catalogue::is_order(command, catalogue::Order::What::Fill) ||
        catalogue::is_order(command, catalogue::Order::What::Release))
        return {};
    const feed::Cause cause{is_order                        ? "moved"
                            : command.op == kv::Op::Restore ? "backup"
                                                            : "write"};
    feed::Events events = feed::describe(evaluation.writes, evaluation.notices, cause);
    if (command.is_step())  // the names are those in the intent
        for (feed::Event& event : events)
            event.cause = Bytes::copy(event.cause.view());
    if (!is_order || evaluation.writes.empty()) return events;
    const auto order = catalogue::decode_order(command.values.front());
    if (order && order->what == catalogue::Order::What::Fence)
        events.push_back({.change = feed::Change::Moved,
                          .database = feed::kAllDatabases,
                          .key = Bytes::copy(order->name + ":")});
    return events;
}

// What the entry says of the request's session, as far as it is known.
session::Advance& advance_of(const Incoming& request, session::Effects& effects) {
    session::Advance* advance = nullptr;
    for (auto& a : effects.sessions)
        if (a.id == request.session) advance = &a;
    if (!advance) advance = &effects.sessions.emplace_back(request.session, 0);
    advance->low_water = std::max(advance->low_water, request.low_water);
    return *advance;
}

kv::Reply refusal_of(Quota::Verdict verdict, const Group& group) {
    if (verdict == Quota::Verdict::Contended) return kv::Reply::error(txn::kLocked);
    if (verdict == Quota::Verdict::Undecided)
        return kv::Reply::error(
            "TRYAGAIN nothing was done: the keyspace may be at its bytes-max, and not all its "
            "partitions have told their sizes. Run asterias why");
    const auto known = group.parts.host.known_catalogue();
    const auto* own = known ? known->find(group.keyspace) : nullptr;
    if (known && !own) own = known->ring_with(group.keyspace);
    const std::string name = own ? limit_owner(*known, *own).name : "NAME";
    // The keyspace of a facet has no keys that a user could delete.
    const std::string way =
        own && own->facet() != kv::Facet::None ? "make room as asterias why says" : "delete keys";
    const std::string text = "OOM this write does not fit into keyspace " + name +
                             " (bytes-max); " + way + ", or run asterias keyspace set " + name +
                             " --bytes-max SIZE";
    return {kv::Reply::Kind::Error, 0, Bytes::copy(text), {}};
}

void log_trace(const Group& group, const Incoming& request, const Round& round) {
    group.log.info("trace " + request.command.trace.str() + ": the leader of group " +
                   to_string(group.id()) + " took it from its queue in term " +
                   to_string(group.core->term()) + "; next entry " + to_string(round.index) +
                   ", committed " + to_string(group.core->commit()));
}

bool is_chance_needed(const kv::Command& command) {
    return command.op == kv::Op::Call || command.op == kv::Op::Batch;
}

// A script acknowledges a message with the receipt of an earlier run, which has a random part.
uint64_t seed_for(const kv::Command& command, const Group& group) {
    return txn::repeated_at(command) ? txn::seed_of(command) : group.parts.shard.entropy().next();
}

// A late copy of such a write may still take effect, and its row says that this does no harm.
bool refuses_quietly(const kv::Command& command) {
    const kv::CallRow* row = command.op == kv::Op::Call ? kv::find_call(command.number) : nullptr;
    return row && row->refuses_quietly && command.fence.empty();
}

}  // namespace

Evaluator::Evaluator(Group& group, Applier& applier, const DiskSpace& space, Publisher& publisher)
    : group_(group),
      applier_(applier),
      space_(space),
      overlay_(applier.overlay()),
      boundary_key_(catalogue::boundary_key(group.id())),
      answers_(group),
      queue_(group, applier, space, answers_),
      lookups_(group, overlay_, queue_.all()),
      scripting_(group),
      offload_(group, overlay_, answers_, scripting_, shares_,
               std::bind_front(&Queue::answer_expired, &queue_)),
      quota_(group, overlay_, locks_),
      removals_(group, applier, quota_,
                [this](const Bytes& key) { return overlay_.is_unwritten(key) || is_spared(key); }),
      spans_(group, applier, removals_, quota_, std::bind_front(&Queue::answer_expired, &queue_)),
      recorder_(group, applier, publisher) {}

bool Evaluator::is_spared(const Bytes& data_key) const {
    const std::string_view user_key = data_key.view().substr(kv::kDataPrefixBytes);
    return bounds().is_at_rest() || bounds().fences(user_key) ||
           (locks_.ledger().has_locks() && locks_.ledger().locks(Bytes::literal(user_key)));
}

// The end of a hold does not wait in the queue, whose head may be a write that waits for it.
void Evaluator::submit(Incoming&& request) {
    const kv::Command& command = request.command;
    if (kv::is_backup_step(command, kv::CutStep::Release) ||
        kv::is_backup_step(command, kv::ViewStep::Close))
        spans_.backup_views().hold().end(command.number2);
    if (kv::kills_script(command) &&
        scripting_.long_scripts().take_kill(request.origin, locks_.kill_scripts()))
        return;
    request.arrived = group_.now();
    queue_.submit(std::move(request));
}

void Evaluator::answer(const raft::Output& output) {
    const auto held = [this] { return answers_.reply_bytes() + answers_.proposed_bytes(); };
    const size_t before = held();
    answers_.answer_committed(applier_.applied().index);
    for (const auto& read : output.reads_confirmed) {
        spans_.confirm(read.context);
        answers_.confirm_read(read.context);
    }
    for (const auto& read : output.reads_refused) {
        spans_.refuse(read.context);
        answers_.refuse_read(read.context);
    }
    if (held() < before && !queue_.empty()) group_.wake();
}

void Evaluator::tick() {
    LongScripts& long_scripts = scripting_.long_scripts();
    long_scripts.tick(queue_.all());
    const auto pruned = queue_.prune(lookups_.is_fetching(), long_scripts.refuses_until());
    if (pruned != Queue::Pruned::Nothing) lookups_.look_ahead_anew();
    if (pruned == Queue::Pruned::Head) lookups_.advance();
    recall();
    if (group_.core->ready_to_lead()) {
        locks_.tick();
        quota_.mind_share();
        bounds().role.takes_writes() && !holds_timers(group_) ? leases_.tick() : leases_.suspend();
        follow_era();
        recorder_.follow_catalogue();
        if (quota_.is_behind(bounds()) || (recorder_.is_due() && !space_.journal_full()))
            group_.wake();
    }
    spans_.start();
    spans_.backup_views().expire();
}

// If the notice is dropped, the first command with a token of the new era does its work.
void Evaluator::follow_era() {
    if (leases_.era() <= noticed_era_ || !group_.keyspace || bounds().closed ||
        bounds().is_at_rest())
        return;
    if (queue_.add_own(kv::era_notice(leases_.era()))) noticed_era_ = leases_.era();
}

void Evaluator::lose_leadership() {
    const Answer lost{Answer::Kind::Lost, group_.core->leader(), group_.core->term(), {}, {}};
    answers_.lose(lost);
    spans_.lose(lost);
    offload_.lose(lost);
    scripting_.lose(lost);
    unnamed_writer_.reset();
    queue_.lose();
    lookups_.lose();
    locks_.lose();
    leases_.lose();
    applier_.drop_overlay();
    quota_.lose();
    recorder_.lose();
    hot_keys_ = {};
    tally_ = {};
    last_label_ = {};
    noticed_era_ = 0;
    next_revision_ = {};
    full_at_ = 0;
    bounds_since_ = {};
    waits_for_window_ = false;
    share_window();
}

// The commands of lanes come before those of the queue.
void Evaluator::recall() {
    if (queue_.has_lanes() && !lookups_.head().begun)
        queue_.recall([this](Need need, const Incoming& request) {
            if (need == Need::Moment)
                return !bounds().role.is_between_moments() || group_.now() > request.deadline;
            if (need == Need::Share)
                return !shares_.must_wait(application_of(request.command), group_.now()) ||
                       !queue_.may_linger(request);
            if (need >= Need::Lock) return locks_.may_go_on(need, request, is_drained(request));
            return need == Need::Quota ? quota_.has_changed()
                                       : offload_.has_thread(need == Need::LongThread);
        });
}

bool Evaluator::is_drained(const Incoming& request) const {
    return request.command.is_step() && queue_.waits_for(Need::NoLocks, request.arrived);
}

// Back-pressure: the engine stalls, or too much waits for a quorum. The queue waits; what passes
// its deadline there is dropped.
bool Evaluator::may_evaluate() {
    if (answers_.proposed_bytes() > group_.config.uncommitted_bytes_max / 2) return false;
    if (answers_.reply_bytes() > group_.parts.held_replies_max) return false;
    if (full_at_ && answers_.proposed_bytes() >= full_at_) return false;
    if (group_.unsynced_bytes >= Neighbours::kStepBytes && group_.has_neighbour()) return false;
    if ((applier_.is_stalled() || applier_.is_uncovered()) && !applier_.catch_up()) {
        if (!space_.full() || applier_.is_writing()) return false;
        applier_.cover_unwritten();
    }
    BulkWindow* const window = group_.parts.bulk_window;
    if (!window) return true;
    window->note(group_.id(), answers_.proposed_bytes(), group_.now());
    waits_for_window_ = !window->admits(group_.id(), queue_.bytes(), group_.now());
    return !waits_for_window_;
}

void Evaluator::share_window() {
    BulkWindow* const window = group_.parts.bulk_window;
    if (!window) return;
    window->note(group_.id(), answers_.proposed_bytes(), group_.now());
    if (!std::exchange(waits_for_window_, false)) window->leave(group_.id());
    if (const GroupId next = window->next(group_.now())) group_.parts.host.wake(next);
}

Round Evaluator::begin_round() {
    Round round;
    const WallTime now = group_.parts.shard.clock().wall();
    round.now_ms = expiry_clock_ms(group_);
    const HybridTime wall(static_cast<uint64_t>(now.micros) << 12);
    const HybridTime last = last_label_ ? last_label_ : applier_.applied().commit_time;
    // Or one leader with a wrong clock would label all later entries. Earlier versions keep the
    // highest label.
    const bool goes_back = last.value > wall.value + kLabelAheadMax &&
                           group_.parts.host.level() >= kv::Level::Overtaking;
    round.effects.commit_time = goes_back ? wall : std::max(last.next(), wall);
    round.effects.matched_by_all = group_.core->slowest_match();
    round.index = group_.core->last_index().next();
    round.entry_offset = bounds().role.entry_offset;
    if (next_revision_ > round.revision())
        round.commands = next_revision_.value % kv::kRevisionsMax;
    if (std::exchange(deletions_of_, group_.core->term()) != group_.core->term())
        deletions_.begin(bounds().role.revision_of(round.index.prev(), kv::kRevisionsMax - 1));
    quota_.follow(bounds(), last);
    quota_.mind_share();
    leases_.follow_catalogue();
    round.reads.reserve(std::min(last_reads_, queue_.size()));
    round.writes.reserve(std::min(last_writes_, queue_.size()));
    // Rounds differ in their length more than in the kind of their commands.
    constexpr size_t kReservedMost = 8192;
    const size_t commands = std::max<size_t>(last_reads_ + last_writes_, 1);
    const size_t expected = last_effects_ * queue_.size() / commands;
    round.effects.writes.reserve(std::min(expected + expected / 8, kReservedMost));
    return round;
}

void Evaluator::evaluate_queue() {
    if (!group_.core->ready_to_lead() || group_.stopped()) return;
    recall();
    // While the head's keys are on their way from disk, only what has expired is deleted.
    const bool waits_for_disk = lookups_.is_fetching();
    if (waits_for_disk) lookups_.look_ahead();
    recorder_.follow_catalogue();
    const bool has_chores =
        !removals_.empty() || quota_.has_news() || quota_.is_behind(bounds()) || recorder_.is_due();
    if (((queue_.empty() || waits_for_disk) && !has_chores) || !may_evaluate()) return;
    Round round = begin_round();
    const auto replies_full = [&] {
        return answers_.reply_bytes() + round.read_bytes + round.write_bytes >
               group_.parts.held_replies_max;
    };
    log_removals(round);
    const bool swept = !round.effects.writes.empty();
    Step step = Step::Done;
    const bool is_brief = group_.has_neighbour();
    const size_t bytes_max = is_brief ? round.bytes + Neighbours::kStepBytes : kEntryBytesMax;
    const uint64_t work_max = round.work + kRoundWorkMax / Neighbours::kWorkDivisor;
    while (!queue_.empty() && !waits_for_disk && round.bytes < bytes_max &&
           round.commands + 1 < kv::kRevisionsMax && !replies_full() &&
           round.work < kRoundWorkMax && (!is_brief || round.work < work_max)) {
        step = take_head(round);
        if (step == Step::GoesOn || step == Step::Waits) break;
        lookups_.advance();
        if (step == Step::Done) queue_.pop();
        recall();
    }
    if (group_.stopped()) return give_up(round);
    // What waits for room is asked for again by a tick, or by the answers that make room.
    if (swept) recall();
    const bool goes_on = (!queue_.empty() && !lookups_.is_fetching() && step != Step::Waits) ||
                         (swept && (!removals_.empty() || !queue_.empty()));
    if (goes_on && !round.full && !replies_full()) group_.wake();
    conclude(round);
    removals_.search_victims();
    overlay_.trim();
}

Evaluator::Step Evaluator::take_head(Round& round) {
    Incoming& head = queue_.front();
    if (!queue_.answer_can_leave(head)) return Step::Waits;
    if (catalogue::needs_space(head.command) && space_.holds_back()) return Step::Waits;
    BackupHold& hold = spans_.backup_views().hold();
    if (hold.stops_writes() && head.sequence) return Step::Waits;
    if (!queue_.admit(head, round)) return Step::Done;
    const catalogue::Role& role = bounds().role;
    if (role.is_standby() && !head.stream && !head.lane) head.stream = kStandInStream;
    if (queue_.is_blocked()) return Step::Waits;
    if (!role.takes_writes()) [[unlikely]]
        if (const auto refusal = standby::refusal_of(role, head.command); !refusal.empty())
            return refuse(head, refusal, round);
    if (kv::is_backup_step(head.command, kv::CutStep::Hold)) hold.begin(head.command);
    // If it waited, it would keep its locks in other groups, and the hold waits for those.
    if (hold.stops_transactions() && Locks::is_first_step(head.command))
        return answer_locked(head, round);
    if (queue_.has_lanes() && Locks::is_impatient(head.command) && queue_.depends_on_lane())
        return wait_for_locks(head, Need::Lock, round);
    if (queue_.moves_to_lane()) return Step::InLane;
    if (role.is_standby() && standby::waits_for_moment(role, head.command)) {
        head.work = nullptr;
        queue_.hold(false, Need::Moment);
        return Step::InLane;
    }
    if (locks_.ledger().has_locks())
        if (const Need need = locks_.need_of(head, is_drained(head)); need != Need::Nothing)
            return wait_for_locks(head, need, round);
    if (!fence(head, round)) return Step::GoesOn;
    const uint16_t application = application_of(head.command);
    const Step step =
        application ? evaluate_in_share(head, application, round) : evaluate_one(head, round);
    if (step == Step::Done && hot_keys_.is_due()) hot_keys_.note(head.command, group_.now());
    if (step == Step::Done && !head.command.trace.empty()) [[unlikely]]
        log_trace(group_, head, round);
    return step;
}

// A unit of work takes about a nanosecond.
Evaluator::Step Evaluator::evaluate_in_share(Incoming& request, uint16_t application,
                                             Round& round) {
    const bool has_begun = request.work || request.concluded || lookups_.head().begun;
    if (!has_begun && may_be_overtaken(request) && shares_.must_wait(application, group_.now())) {
        if (!queue_.may_linger(request)) return refuse(request, kBeyondShare, round);
        queue_.hold(false, Need::Share);
        return Step::InLane;
    }
    const uint64_t before = round.work;
    const Step step = evaluate_one(request, round);
    shares_.charge(application, group_.now(), Duration(round.work - before));
    return step;
}

Evaluator::Step Evaluator::answer_locked(Incoming& request, Round& round) {
    return refuse(request, txn::kLocked, round);
}

Evaluator::Step Evaluator::refuse(Incoming& request, std::string_view error, Round& round) {
    request.work = nullptr;
    return settle(request, {kv::Reply::error(error), {}}, {}, round);
}

Evaluator::Step Evaluator::wait_for_locks(Incoming& request, Need need, Round& round) {
    // While an order waits, no new lock is given. It is sent again, so it need not wait in vain.
    const bool is_in_vain = request.command.op == kv::Op::Boundary && locks_.has_doubted_lock();
    if (Locks::is_impatient(request.command) || is_in_vain) return answer_locked(request, round);
    request.work = nullptr;
    queue_.hold(false, need);
    return Step::InLane;
}

// The group has stopped. These were evaluated and not proposed, so nothing else would answer them
// (rule 39).
void Evaluator::give_up(const Round& round) {
    const Answer lost{Answer::Kind::Lost, {}, group_.core->term(), {}, {}};
    for (const auto& w : round.writes)
        group_.answer(w.origin, Answer(lost));
    for (const auto& r : round.reads)
        group_.answer(r.origin, Answer(lost));
    for (const auto& s : round.spans)
        group_.answer(s.request.origin, Answer(lost));
}

// At the head of a round, before the clients' commands: neither waits for the other.
void Evaluator::log_removals(Round& round) {
    // The records of the command at the head of the queue stay as they were read.
    const std::vector<Bytes>& held = lookups_.head().keys;
    if (held.size() > kHeldKeysMax || !unnamed_writer_.expired()) return;
    for (size_t n = 0; n < kRemovalsMax && round.bytes < kRemovalBytesMax &&
                       round.work < kRoundWorkMax / 2 && !removals_.empty();
         ++n) {
        Removal removal = removals_.front();
        if (std::ranges::find(held, removal.key) != held.end()) return;
        if (removal.key[0] == static_cast<uint8_t>(kv::Space::Data) && is_spared(removal.key)) {
            removals_.touch({removal.key, {}});
            continue;
        }
        feed::Events events;
        if (recorder_.is_wanted())
            events = feed::describe(removal.writes, {}, removal.evicts ? kEvicted : kExpired);
        const size_t logged = logged_bytes(removal.writes) + recorder_.logged_bytes(events);
        round.full = !has_room(logged, round) ||
                     (space_.full() && !space_.journal_has(round.bytes + logged));
        if (round.full) return;
        round.bytes += logged;
        removals_.pop(round.index);
        if (removal.fields_due_ms) {
            queue_.expire_fields(removal.key, removal.fields_due_ms);
            continue;
        }
        quota_.note(quota_.weigh(removal.writes, {}, round.work));
        Recorder::add(std::move(events), {}, round);
        log_effects(removal.writes, {}, round);
    }
}

void Evaluator::conclude(Round& round) {
    last_reads_ = round.reads.size();
    last_writes_ = round.writes.size();
    last_effects_ = round.effects.writes.size();
    if (group_.mode == dial::Mode::Async)
        for (PendingRead& read : std::exchange(round.reads, {})) {
            if (!read.needs_quorum) round.read_bytes -= read.reply.content_bytes();
            read.needs_quorum ? round.reads.push_back(std::move(read))
                              : answers_.hold_read_alone(std::move(read));
        }
    if (!round.reads.empty() || !round.spans.empty()) {
        const uint64_t context = answers_.hold_reads(std::move(round.reads), round.read_bytes);
        if (!round.spans.empty()) spans_.hold(context, std::move(round.spans));
    }
    const bool has_news =
        (quota_.take_news() && !space_.full()) || (recorder_.is_due() && !space_.journal_full());
    const bool lacks_revisions = round.commands >= kv::kRevisionsMax / 2;
    if (!round.effects.writes.empty() || !round.effects.sessions.empty() ||
        ((has_news || lacks_revisions) && has_room(0, round)))
        propose(round);
    next_revision_ = round.revision();
    full_at_ = round.full ? answers_.proposed_bytes() : 0;
}

void Evaluator::propose(Round& round) {
    last_label_ = round.effects.commit_time;
    const LogIndex index = round.index;
    round.merger.finish(round.effects.writes);
    if (auto size = quota_.record(last_label_)) {
        const size_t bytes = size->key.size() + size->record.size() + kWriteBytes;
        if (has_room(bytes, round)) {
            round.bytes += bytes;
            round.effects.writes.push_back(std::move(*size));
        }
    }
    recorder_.conclude(round);
    Bytes payload = session::encode(round.effects);
    CHECK(payload.size() <= round.bytes + kEntryHeadBytes, "what is counted is no less than it is");
    tally_.note(index, round.writes.size());
    answers_.hold_writes(round, payload.size());
    const auto outcome =
        group_.core->propose(group_.now(), wire::EntryKind::Effects, std::move(payload));
    if (const auto* accepted = std::get_if<raft::Accepted>(&outcome)) {
        CHECK(accepted->index == index, "nothing else proposes to this group");
        entries_.add();
        return;
    }
    // The overlay has what no log has. has_room() was asked before, so this is not met; if it is,
    // going on would be guessing.
    group_.stop("the consensus refused an entry of its leader, above uncommitted_bytes_max");
}

// The core takes one entry of any size when nothing else is uncommitted, and else no more than its
// limit: what does not fit waits. It counts changes of membership, too; Answers counts what is not
// applied.
bool Evaluator::has_room(size_t bytes, const Round& round) const {
    const size_t uncommitted = group_.core->uncommitted_bytes();
    const size_t others = std::max(answers_.proposed_bytes(), uncommitted) + round.bytes;
    const size_t history = recorder_.may_write() ? feed::kHistoryOverheadBytes : 0;
    return others == 0 ||
           others + bytes + history + kEntryHeadBytes <= group_.config.uncommitted_bytes_max;
}

// At its place in the queue: what comes behind it does not wait for it.
void Evaluator::hold_span(const Incoming& request, Round& round) {
    const kv::Command& command = request.command;
    const bool freezes = kv::is_backup_step(command, kv::CutStep::Freeze);
    if (command.op == kv::Op::Backup && !freezes &&
        !kv::is_backup_step(command, kv::ViewStep::Open) &&
        !kv::is_backup_step(command, kv::CutStep::Release)) {
        spans_.backup_views().serve(request);  // what is frozen needs no heartbeat round
        return;
    }
    const bool free = MUTANT(replica_span_before_own_writes);
    LogIndex stands_on =
        free ? LogIndex() : std::max(queue_.gateway(request).stands_on, locks_.released_in());
    if (freezes && !locks_.ledger().has_locks()) {
        spans_.backup_views().hold().freeze(command.number2);
        stands_on = round.effects.writes.empty() ? round.index.prev() : round.index;
    }
    const auto& clock = group_.parts.shard.clock();
    round.spans.push_back({request, stands_on, clock.now(), expiry_clock_ms(group_)});
}

// Puts the low-water mark of a session into the log (Queue::wants_fence). False: there is no room.
bool Evaluator::fence(const Incoming& request, Round& round) {
    if (!queue_.wants_fence(request)) return true;
    if (!has_room(kFenceBytes, round)) {
        round.full = true;
        return false;
    }
    round.bytes += kFenceBytes;
    advance_of(request, round.effects);
    Gateway& g = queue_.gateway(request);
    g.logged = request.low_water - 1;
    g.highest = std::max(g.highest, g.logged);
    g.stands_on = round.index;
    return true;
}

// The newest entry that an answer to the head depends on.
LogIndex Evaluator::stands_on(const Gateway& gateway, bool moved) const {
    LogIndex newest = moved ? bounds_since_ : LogIndex();
    if (!moved)
        for (const auto& f : lookups_.head().found)
            newest = std::max(newest, f.depends_on);
    return std::max(newest, gateway.stands_on);
}

// GoesOn: the keys are being fetched, the command has to wait for room or for the next entry, or
// the group stopped.
Evaluator::Step Evaluator::evaluate_one(Incoming& request, Round& round) {
    const kv::Command& command = request.command;
    if (kv::traits(command.op).span) {
        hold_span(request, round);
        return Step::Done;
    }
    const Gateway& gateway = queue_.gateway(request);
    // Its answer is one like any other: logged, if it is a write, so that no copy of it is done
    // later, and told when the fence is committed.
    if (bounds().withholds(command) && !MUTANT(replica_fence_not_checked)) {
        request.work = nullptr;
        return settle(request, {withheld(bounds(), command), {}}, stands_on(gateway, true), round);
    }
    if (asks_position(command)) {
        // In the mode `async`, entries that are not committed have acknowledged writes, too.
        const bool is_alone = group_.mode == dial::Mode::Async;
        kv::Reply lacking = command.flags & execute::kAsksCopies
                                ? copies_of(group_.core->status(), group_.mode).reply()
                                : tally_.answer(command);
        round.read_bytes += lacking.content_bytes();
        round.reads.push_back({request.origin,
                               is_alone ? round.index.prev() : group_.core->commit(),
                               std::move(lacking)});
        return Step::Done;
    }
    // A keyspace that evicts has to note the use of the key.
    if (!quota_.settings().evict)
        if (auto read = lookups_.plain_get(request, round)) {
            hold_read(request, std::move(read->reply),
                      std::max(read->depends_on, gateway.stands_on), round);
            evaluated_.add_alone();
            return Step::Done;
        }
    if (!lookups_.look_up(command, round)) return Step::GoesOn;
    const auto& found = lookups_.head().found;
    LogIndex depends_on = stands_on(gateway, false);
    if (!lookups_.decode_records()) return Step::GoesOn;
    const std::vector<const kv::Record*>& pointers = lookups_.head().pointers;
    std::optional<kv::Reply> answered;
    if (!command.request.client.empty() && found.back().value) {
        auto before = answered_before(command, found.back().value->bytes);
        if (!before) {
            group_.stop("a stored request result is damaged", before.error());
            return Step::GoesOn;
        }
        answered = std::move(*before);
    }
    if (request.work && (answered || !request.work->is_current(pointers) ||
                         (recorder_.is_wanted() && !request.work->context.wants_notices))) {
        request.work = nullptr;
        ++request.spoiled;
    }
    if (answered) return settle(request, {std::move(*answered), {}}, depends_on, round);
    kv::MarkWrites raised;
    if (!command.fence.empty() && !lookups_.head().too_long) {
        const kv::Marks marks = lookups_.marks_found();
        if (auto refusal = kv::judge_fence(command.fence, marks, leases_.era())) {
            request.work = nullptr;
            return settle(request, {std::move(*refusal), {}}, depends_on, round);
        }
        raised = kv::raise_mark(command, marks);
        if (kv::is_era_notice(command))
            return settle(request, {}, depends_on, round, std::move(raised));
    }
    removals_.note_use(command, lookups_.head(), round.effects.commit_time);
    try {
        kv::Evaluation evaluation = evaluate_head(request, pointers, round, depends_on);
        complete(request, pointers, evaluation, round);
        const Step step =
            settle(request, std::move(evaluation), depends_on, round, std::move(raised));
        evaluated_.add_alone(step == Step::Done);
        return step;
    } catch (const kv::MustWait& wait) {  // only from evaluate_head()
        // Another thread does not see the locks.
        if (locks_.ledger().has_locks() && kv::reads_unnamed_keys(command))
            return wait_for_locks(request, Need::NoLocks, round);
        return evaluate_elsewhere(request, lookups_.head().records, wait.is_long, round);
    }
}

// Adds the stored result and the index by deadline, and applies the limits of an entry.
void Evaluator::complete(const Incoming& request, const std::vector<const kv::Record*>& records,
                         kv::Evaluation& evaluation, const Round& round) {
    const kv::Command& command = request.command;
    if (standby::is_order(command)) return;  // the primary has applied the limits
    if (request.concluded) evaluation.reply = request.concluded->reply;
    forget_deadlines(group_, overlay_, lookups_.head().keys, records, evaluation.writes);
    const bool too_many = evaluation.writes.size() > kEffectsRecordsMax &&
                          stored_records(evaluation.writes) > kEffectsRecordsMax;
    for (const bool refuses : {too_many, true}) {
        if (refuses)
            evaluation = {kv::Reply::error(too_many ? kTooManyRecords : kv::kEffectsTooLong), {}};
        if (!command.request.client.empty())
            if (auto result =
                    result_to_store(command, evaluation.reply, context_of(request, round)))
                evaluation.writes.push_back(std::move(*result));
        if (logged_bytes(evaluation) <= kv::kEffectsBytesMax) return;
    }
}

void Evaluator::hold_read(const Incoming& request, kv::Reply&& reply, LogIndex depends_on,
                          Round& round) {
    // A later read of a connection must not be answered while this one may still be made again.
    queue_.gateway(request).stands_on = depends_on;
    round.read_bytes += reply.content_bytes();
    round.reads.emplace_back(request.origin, std::max(depends_on, group_.core->commit()),
                             std::move(reply), request.command.for_group());
}

// Puts the evaluation into the round, if the quota, the disk and the log take it.
Evaluator::Step Evaluator::settle(Incoming& request, kv::Evaluation&& evaluation,
                                  LogIndex depends_on, Round& round, kv::MarkWrites&& marks) {
    // The Prepare that follows checks this answer, so it waits for no quorum and for no commit.
    if (request.command.op == kv::Op::Peek && txn::is_optimistic(request.command)) {
        group_.answer(request.origin,
                      group_.done(std::move(evaluation.reply), group_.core->commit()));
        return Step::Done;
    }
    const catalogue::Role& role = bounds().role;
    if (!role.takes_writes()) [[unlikely]]
        standby::keep_from_writing(request.command, evaluation);
    // A read needs no entry. A write that changed nothing does: a copy of it that is still on its
    // way could find another state at another leader, and take effect after its client was told
    // that it did not (sim/regressions/no_effect_not_logged.txt).
    if (evaluation.writes.empty() && marks.writes.empty() &&
        (request.sequence == 0 || refuses_quietly(request.command))) {
        hold_read(request, std::move(evaluation.reply), depends_on, round);
        return Step::Done;
    }
    const kv::Revision revision = request.work ? request.work->context.revision : round.revision();
    // The collections of a standby have the revisions of its primary.
    const auto fresh = role.is_standby() ? NewCollections() : NewCollections(group_.id(), revision);
    Weight weight = quota_.weigh(evaluation.writes, fresh, round.work);
    const bool adds_mark = marks.added_bytes > 0 && !marks.drops_all;
    const Quota::Verdict verdict = adds_mark
                                       ? quota_.judge_with_mark(request, weight, marks.added_bytes)
                                       : quota_.judge(request, evaluation, weight);
    if (verdict > Quota::Verdict::Waits) {
        evaluation = {refusal_of(verdict, group_), {}};
        weight = {};
        if (adds_mark) marks = {};
    }
    const bool is_step = request.command.is_step();
    if (is_step) conclude_step(request.command, evaluation, weight);
    const auto own_writes = std::ssize(evaluation.writes);
    if (!marks.writes.empty()) {
        weigh_marks(marks, group_.keyspace, weight);
        std::ranges::move(marks.writes, std::back_inserter(evaluation.writes));
    }
    feed::Events events;
    if (recorder_.is_wanted()) events = events_of(request.command, evaluation);
    const size_t bytes = logged_bytes(evaluation) + recorder_.logged_bytes(events);
    if (space_.full() && space_.refuses(request, evaluation, round.bytes + bytes)) {
        queue_.decline(request, Answer::Kind::Full);
        return Step::Done;
    }
    round.full = !has_room(bytes, round);
    if (round.full || verdict == Quota::Verdict::Waits) {
        if (is_step) request.work = nullptr;  // its evaluation has become an intent
        evaluation.writes.erase(evaluation.writes.begin() + own_writes, evaluation.writes.end());
        if (request.work) request.work->evaluation = std::move(evaluation);
        if (round.full) return Step::GoesOn;
        if (kv::reads_unnamed_keys(request.command)) request.work = nullptr;
        queue_.hold(!may_be_overtaken(request), Need::Quota);
        return Step::InLane;
    }
    round.bytes += bytes;
    quota_.note(std::move(weight));
    if (!events.empty())
        Recorder::add(std::move(events),
                      {request.session.node, request.session.shard, request.stream}, round);
    log_write(request, std::move(evaluation), fresh, round);
    return Step::Done;
}

// The quota judges the writes of an intent when it is stored, and counts them when it is resolved.
void Evaluator::conclude_step(const kv::Command& command, kv::Evaluation& evaluation,
                              Weight& weight) const {
    locks_.conclude(command, evaluation);
    if (logged_bytes(evaluation) > kv::kEffectsBytesMax + kIntentBytesMax)
        evaluation = {kv::Reply::error(kv::kEffectsTooLong), {}};
    const auto is_own = [](const kv::Write& write) {
        return write.key[0] == static_cast<uint8_t>(kv::Space::Prepared);
    };
    if (std::ranges::all_of(evaluation.writes, is_own)) weight = {};
}

kv::Context Evaluator::context_of(const Incoming& request, const Round& round) const {
    int64_t now_ms = round.now_ms;
    if (request.concluded) now_ms = std::max(now_ms, request.concluded->now_ms);
    if (request.command.is_step() && txn::repeated_at(request.command))
        now_ms = txn::repeated_at(request.command);
    kv::Context context{now_ms, round.effects.commit_time, round.revision(), &deletions_,
                        group_.id()};
    // The host reads a watched record as it is stored, so it must not lie in pieces.
    context.level = group_.parts.watched.empty() ? group_.parts.host.level() : kv::Level::Strings;
    // A stream may open before an intent is resolved.
    context.wants_notices = recorder_.is_wanted() || request.command.is_step();
    context.era = leases_.era();
    context.agreed_time = group_.parts.host.agreed_time();
    return context;
}

// With the records that were found. What an order makes of the boundary holds from log_write() on.
// Throws kv::MustWait.
kv::Evaluation Evaluator::evaluate_head(Incoming& request,
                                        const std::vector<const kv::Record*>& records, Round& round,
                                        LogIndex& stands_on) {
    const kv::Command& command = request.command;
    if (request.work) return request.work->take_evaluation();
    if (lookups_.head().too_long) return {kv::Reply::error(kv::kReplyTooLong), {}};
    kv::Context context = context_of(request, round);
    if (kv::is_lease_step(command)) return leases_.evaluate(command, records[0], context);
    if (leases_.is_outdated(command)) return {};
    LiveView view(overlay_, group_.parts.engine, {group_.id(), context.revision},
                  served_keys(command));
    context.view = &view;
    if (is_chance_needed(command)) context.random = seed_for(command, group_);
    if (locks_.ledger().has_locks()) view.mind(locks_.ledger());
    const auto evaluate = [&] {
        if (command.op >= kv::Op::Step)
            if (auto done = locks_.evaluate(command, bounds(), context)) return std::move(*done);
        return evaluate_in_group(command, lookups_.head().keys, records, bounds(), context);
    };
    const Scripting::OnLoop scripts(scripting_, command, bounds(), round.work);
    context.scripts = scripts.host();
    kv::Evaluation evaluation = evaluate_trapped(std::cref(evaluate), context.level);
    round.work += evaluation.work + view.work() + facet_work(records, evaluation);
    stands_on = std::max(stands_on, view.stands_on());
    return evaluation;
}

ServedKeys Evaluator::served_keys(const kv::Command& command) const {
    if (!is_chance_needed(command) || !kv::reads_unnamed_keys(command)) return {};
    return [known = group_.parts.host.known_catalogue(), boundary = bounds(),
            own = group_.keyspace](std::string_view key) {
        return !boundary.fences(key) && (!known || known->belongs_to(own, key));
    };
}

bool Evaluator::may_be_overtaken(const Incoming& request) const {
    return request.stream && group_.parts.host.level() >= kv::Level::Overtaking;
}

// Done: the command only reads, and its answer comes later.
Evaluator::Step Evaluator::evaluate_elsewhere(Incoming& request, std::vector<kv::Record> records,
                                              bool is_long, Round& round) {
    const bool reads =
        !request.sequence && request.command.request.client.empty() && !request.concluded;
    const bool writes_unnamed =
        !reads &&
        (kv::reads_unnamed_keys(request.command) || txn::is_optimistic(request.command)) &&
        !MUTANT(replica_script_overtaken);
    // Removals pause while such a command runs, and one such command may follow the other.
    if (writes_unnamed) log_removals(round);
    round.work += is_long ? kRoundWorkMax / 4 : kRoundWorkMax / 64;
    // It cannot be told afterwards whether the keys that a command does not name have changed.
    const bool exclusive = !may_be_overtaken(request) || request.spoiled >= kSpoiledMax ||
                           writes_unnamed || request.command.op == kv::Op::Boundary;
    const bool needs_long_thread = is_long || kv::uses_scripts(request.command);
    if (offload_.has_thread(needs_long_thread)) {
        auto work = std::make_shared<Work>(request.command, lookups_.head(), std::move(records),
                                           context_of(request, round), overlay_,
                                           served_keys(request.command), is_long);
        if (request.command.op == kv::Op::Boundary) work->boundary = bounds();
        // A stream may open meanwhile. A script, whose notices are dear, then runs again.
        work->context.wants_notices |= !kv::uses_scripts(request.command);
        work->context.random = seed_for(request.command, group_);
        work->scripts = scripting_.lend(request.command, bounds(), false);
        if (reads) {
            evaluated_.add();
            const LogIndex newest = round.effects.writes.empty() ? round.index.prev() : round.index;
            Gateway& gateway = queue_.gateway(request);
            gateway.stands_on = std::max(gateway.stands_on, newest);
            offload_.read(request, gateway.stands_on, std::move(work));
            return Step::Done;
        }
        ++round.commands;  // the revision is that of the work
        request.work = work;
        if (writes_unnamed) unnamed_writer_ = work;
        offload_.evaluate(request.origin, std::move(work));
    }
    if (exclusive) lookups_.look_ahead();
    const Need thread = needs_long_thread ? Need::LongThread : Need::Thread;
    queue_.hold(exclusive, request.work ? Need::Nothing : thread);
    return Step::InLane;
}

// A window is written to the engine whole, again and again, so it is bounded: what is beyond that
// is kept as an error, which only a second delivery would hear.
bool Evaluator::window_takes(const session::SessionId& id, const kv::Evaluation& evaluation,
                             const Round& round) const {
    const size_t bytes = evaluation.reply.content_bytes();
    if (bytes <= kShortReply) return true;
    if (!is_small(evaluation.reply)) return false;
    const bool error = evaluation.reply.kind == kv::Reply::Kind::Error;  // routers read them
    const size_t held =
        applier_.sessions().reply_bytes(id) + answers_.reply_bytes() + round.write_bytes;
    return error || held + bytes <= group_.parts.window_bytes_max;
}

// Adds what was evaluated to the entry that this round makes, and to the overlay.
void Evaluator::log_effects(std::vector<kv::Write>& writes, NewCollections fresh, Round& round) {
    const LogIndex index = round.index;
    for (const auto& write : writes) {
        const auto space = static_cast<kv::Space>(write.key[0]);
        round.work += write.until.empty() ? kWriteWork : kFlushWork;
        if (space == kv::Space::Data) {
            removals_.touch(write);
            leases_.note(write);
            if (!write.until.empty())
                deletions_.note_flush(round.revision());
            else if (write.record.empty())
                deletions_.note(write.key, round.revision());
            else
                deletions_.note_written(write.key);
        } else if (space == kv::Space::Prepared) {
            locks_.note(write, index);
        } else if (space == kv::Space::Requests) {
            removals_.touch_result(write.key);
        } else if (write.key.size() == kv::kElementPrefixBytes && fresh.has(write.key.view())) {
            overlay_.begin_collection(write.key, index);
        } else if (write.key == boundary_key_) {
            auto next = catalogue::decode_boundary(write.record).value();
            // Keys that come back were elsewhere: there they may have been written, and deleted.
            if (next.fenced.size() < bounds().fenced.size()) deletions_.begin(round.revision());
            proposed_bounds_ = std::move(next);
            bounds_since_ = index;
            round.entry_offset = bounds().role.entry_offset;
            if (bounds().closed || bounds().is_at_rest()) quota_.lose();
        }
    }
    overlay_.put(writes, index);
    for (kv::Write& write : writes) {
        const kv::Write replaced = round.merger.add(std::move(write), round.effects.writes);
        if (replaced.key.empty()) continue;
        round.bytes -= replaced.key.size() + replaced.record.size() + kWriteBytes;
        round.work += replaced.record.size();  // its bytes no longer end the round
    }
    ++round.commands;
}

void Evaluator::log_write(const Incoming& request, kv::Evaluation&& evaluation,
                          NewCollections fresh, Round& round) {
    removals_.note_expired(evaluation.expired);
    log_effects(evaluation.writes, fresh, round);
    Gateway& g = queue_.gateway(request);
    // Also for a read that logs an expiry. No entry is newer, so this is no lower than what it saw.
    g.stands_on = round.index;
    const bool overtaken = request.sequence && request.lane;
    round.has_overtaken |= overtaken;
    round.needs_quorum |= request.command.for_group();
    if (request.sequence) {
        g.highest = std::max(g.highest, request.sequence);
        g.logged = std::max(g.logged, request.sequence);
        auto& results = advance_of(request, round.effects).results;
        if (window_takes(request.session, evaluation, round))
            results.emplace_back(request.sequence, evaluation.reply);
        else
            results.emplace_back(request.sequence, kv::Reply::error(execute::kUnknownResult));
    }
    round.write_bytes += evaluation.reply.content_bytes();
    round.writes.emplace_back(request.origin, request.session, request.sequence,
                              std::move(evaluation.reply), overtaken,
                              std::move(evaluation.published));
}

}  // namespace asterias::replica
