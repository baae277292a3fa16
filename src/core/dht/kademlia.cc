#include "core/dht/kademlia.h"

#include <algorithm>
#include <ranges>

#include "base/check.h"
#include "base/hash.h"

namespace asterias::dht {
namespace {

constexpr Duration kRepairEvery = std::chrono::hours(3);
constexpr Duration kRepairWithin = seconds(10);  // after a change of members
constexpr Duration kRetryAfter = seconds(30);    // if a member was silent
// The holders of a deleted value may be beyond a cut, and members call each other for this long.
constexpr uint64_t kDeletionKeptMs = std::chrono::hours(24) / milliseconds(1);
// After many deaths all members repair. With few repairs at once, they slow down with the network.
constexpr size_t kUpkeepAtOnce = 2;

}  // namespace

peer::Members& Table::bucket_of(NodeId member) {
    const auto shared =
        static_cast<size_t>(std::countl_zero(distance(member, peer::position_of(self_))));
    if (buckets_.size() <= shared) buckets_.resize(shared + 1);
    return buckets_[shared];
}

void Table::add(NodeId member) {
    if (member == self_) return;
    peer::Members& bucket = bucket_of(member);
    if (bucket.size() < kCopies && !peer::contains(bucket, member)) bucket.push_back(member);
}

void Table::remove(NodeId member) { std::erase(bucket_of(member), member); }

peer::Members Table::nearest_to(uint64_t position) const {
    peer::Members all;
    for (const peer::Members& bucket : buckets_)
        all.insert(all.end(), bucket.begin(), bucket.end());
    const auto end = all.begin() + static_cast<ptrdiff_t>(std::min(kCopies, all.size()));
    std::ranges::partial_sort(all, end, {}, [&](NodeId each) { return distance(each, position); });
    return {all.begin(), end};
}

bool Table::is_near(NodeId member, uint64_t position) const {
    const uint64_t gap = distance(member, position);
    size_t nearer = 0;
    for (const peer::Members& bucket : buckets_ | std::views::reverse)
        for (const NodeId contact : bucket)
            if (distance(contact, position) < gap && ++nearer == kCopies) return false;
    return true;
}

namespace {
constexpr size_t kCandidatesMax = 1000;  // ends a look-up among members that invent contacts
}

Lookup::Lookup(NodeId self, uint64_t position, const peer::Members& contacts)
    : position_(position) {
    candidates_[distance(self, position)] = {.member = self, .progress = Progress::Asked};
    on_answer(self, contacts);
}

bool Lookup::on_answer(NodeId from, const peer::Members& contacts) {
    const auto found = candidates_.find(distance(from, position_));
    if (found == candidates_.end()) return false;
    Candidate& sender = found->second;
    if (sender.progress != Progress::Asked && sender.progress != Progress::Late) return false;
    sender.progress = Progress::Answered;
    for (const NodeId member : contacts)
        if (candidates_.size() < kCandidatesMax)
            candidates_.emplace(distance(member, position_), Candidate{member, sender.hops + 1});
    return true;
}

peer::Members Lookup::next_round(size_t width) {
    for (const auto& [gap, candidate] : candidates_)
        if (candidate.progress == Progress::Asked) return {};
    peer::Members asked;
    std::optional<bool> has_converged;
    size_t place = 0;
    for (auto& [gap, candidate] : candidates_) {
        if (candidate.progress == Progress::Late || candidate.progress == Progress::Silent)
            continue;
        if (!has_converged) has_converged = candidate.progress == Progress::Answered;
        if (*has_converged ? place++ == width : asked.size() == kParallel) break;
        if (candidate.progress != Progress::Known) continue;
        candidate.progress = Progress::Asked;
        asked.push_back(candidate.member);
    }
    return asked;
}

Lookup::Overdue Lookup::tick() {
    Overdue overdue;
    for (auto& [gap, candidate] : candidates_) {
        if (candidate.progress != Progress::Asked && candidate.progress != Progress::Late) continue;
        if (++candidate.ticks == kSilentTicks) {
            candidate.progress = Progress::Silent;
            overdue.silent.push_back(candidate.member);
        } else if (is_resent_at(candidate.ticks)) {
            candidate.progress = Progress::Late;
            overdue.late.push_back(candidate.member);
        }
    }
    return overdue;
}

bool Lookup::has_reached(Goal goal) const {
    size_t answered = 0;
    bool has_passed_late = false;
    for (const auto& [gap, candidate] : candidates_) {
        switch (candidate.progress) {
            case Progress::Known:
            case Progress::Asked:
                return false;
            case Progress::Late:
                if (goal.waits_for_late) return false;
                has_passed_late = true;
                break;
            case Progress::Silent:
                break;
            case Progress::Answered:
                if (++answered == goal.width) return true;
        }
    }
    return !has_passed_late || answered >= kParallel;
}

peer::Members Lookup::nearest(size_t count) const {
    peer::Members members;
    for (const auto& [gap, candidate] : candidates_)
        if (candidate.progress == Progress::Answered && members.size() < count)
            members.push_back(candidate.member);
    return members;
}

uint32_t Lookup::hops_to(NodeId member) const {
    return candidates_.at(distance(member, position_)).hops;
}

bool Records::store(const std::string& key, const Value& value, Instant now) {
    if (values_.size() == kHeldKeysMax && !values_.contains(key)) return false;
    Held& held = values_[key];
    held.dropped = std::max(held.dropped, now + milliseconds(value.kept_ms));
    if (value.version <= held.version) return true;
    held.version = value.version;
    held.bytes = value.bytes;
    held.expires = now + milliseconds(value.life_ms);
    return true;
}

Value Records::value_of(const std::string& key, Instant now) const {
    const auto found = values_.find(key);
    if (found == values_.end()) return {};
    const Held& held = found->second;
    const auto ms_until = [now](Instant end) {
        return static_cast<uint64_t>((std::max(end, now) - now) / milliseconds(1));
    };
    return {held.version, ms_until(held.expires), ms_until(held.dropped),
            held.expires > now ? held.bytes : ""};
}

Records::Held* Records::find(const std::string& key) {
    const auto found = values_.find(key);
    return found == values_.end() ? nullptr : &found->second;
}

bool Records::set_provider(uint64_t position, NodeId member, Holding holding, Instant now) {
    if (providers_.size() == kHeldKeysMax && !providers_.contains(position)) return false;
    std::vector<Provider>& list = providers_[position];
    std::erase_if(list, [member](const Provider& each) { return each.member == member; });
    if (holding != Holding::Nothing) list.push_back({member, holding, now + kProviderLife});
    if (list.size() <= kProvidersMax) return true;
    // The larger group gives way, so that many downloads cannot hide the only whole copy.
    const size_t whole = std::ranges::count(list, Holding::Whole, &Provider::holding);
    const Holding larger = 2 * whole > list.size() ? Holding::Whole : Holding::Part;
    list.erase(std::ranges::find(list, larger, &Provider::holding));
    return true;
}

std::vector<NodeId> Records::providers_of(uint64_t position) const {
    std::vector<NodeId> members;
    if (const auto found = providers_.find(position); found != providers_.end())
        for (const Provider& provider : found->second)
            members.push_back(provider.member);
    return members;
}

void Records::expire(Instant now) {
    std::erase_if(values_, [now](const auto& each) { return each.second.dropped <= now; });
    for (auto& [position, list] : providers_)
        std::erase_if(list, [now](const Provider& each) { return each.expires <= now; });
    std::erase_if(providers_, [](const auto& each) { return each.second.empty(); });
}

void Kademlia::on_joined(NodeId member) {
    table_.add(member);
    repair_around(member);
}

void Kademlia::on_left(NodeId member) {
    table_.remove(member);
    has_lost_contacts_ = true;
    repair_around(member);
}

OperationId Kademlia::look_up(uint64_t position) { return start(Kind::Nearest, position); }

OperationId Kademlia::put(std::string key, std::string bytes, Duration life, WallTime wall) {
    const auto life_ms = static_cast<uint64_t>(life / milliseconds(1));
    CHECK(key.size() <= kKeyLengthMax, "the caller has checked the key");
    CHECK(bytes.size() <= kValueLengthMax, "the caller has checked the value");
    CHECK(life_ms <= kLifeMsMax, "the caller has checked the life");
    const Version version{static_cast<uint64_t>(std::max<int64_t>(wall.micros, 0)), prng_.next()};
    const uint64_t position = stable_hash(key);
    return start(Kind::Put, position, std::move(key),
                 {version, life_ms, life_ms, std::move(bytes)});
}

OperationId Kademlia::get(std::string key) {
    CHECK(key.size() <= kKeyLengthMax, "the caller has checked the key");
    const uint64_t position = stable_hash(key);
    return start(Kind::Get, position, std::move(key));
}

OperationId Kademlia::provide(uint64_t position, Holding holding) {
    if (holding == Holding::Nothing)
        announcements_.erase(position);
    else
        announcements_[position] = {.holding = holding, .due = now_ + kProviderLife / 3};
    return start(Kind::Provide, position);
}

OperationId Kademlia::find_providers(uint64_t position) { return start(Kind::Providers, position); }

OperationId Kademlia::start(Kind kind, uint64_t position, std::string key, Value value) {
    const OperationId id(prng_.next());
    Operation fresh{kind, std::move(key), std::move(value),
                    Lookup(self(), position, table_.nearest_to(position)),
                    DhtOutcome{id, position}};
    Operation& operation = operations_.emplace(id, std::move(fresh)).first->second;
    absorb(operation, self(), answer(question_of(operation)));
    advance(operation);
    return id;
}

Find Kademlia::question_of(const Operation& operation) const {
    Find find{operation.outcome.id.value, operation.outcome.position, Wanted::Contacts,
              operation.key, operation.newest.version};
    if (operation.kind == Kind::Get) find.wanted = Wanted::Value;
    if (operation.kind == Kind::Put) find.wanted = Wanted::Version;
    if (operation.kind == Kind::Repair) find.wanted = Wanted::Repair;
    if (operation.kind == Kind::Providers) find.wanted = Wanted::Providers;
    return find;
}

void Kademlia::ask(Operation& operation, const peer::Members& members) {
    if (members.empty()) return;
    operation.outcome.requests += static_cast<uint32_t>(members.size());
    send_to_others(members, operation.write ? *operation.write : question_of(operation));
}

void Kademlia::absorb(Operation& operation, NodeId from, const Found& found) {
    ++operation.outcome.answered;
    operation.versions[from] = found.value.version;
    operation.value.kept_ms = std::max(operation.value.kept_ms, found.value.kept_ms);
    if (found.value.version > operation.newest.version) operation.newest = found.value;
    peer::Members& providers = operation.outcome.providers;
    for (const NodeId provider : found.providers)
        if (provider != self() && providers.size() < 4 * kProvidersMax &&
            !peer::contains(providers, provider))
            providers.push_back(provider);
}

void Kademlia::advance(Operation& operation) {
    if (!operation.write) {
        Lookup::Goal goal{operation.kind == Kind::Nearest ? 1 : kCopies};
        if (operation.kind == Kind::Get && operation.newest.version.count != 0)
            goal = {.width = kParallel, .waits_for_late = false};
        if (!operation.outcome.providers.empty()) goal.waits_for_late = false;
        if (!operation.lookup.has_reached(goal))
            return ask(operation, operation.lookup.next_round(goal.width));
        begin_write(operation);
    }
    if (operation.unconfirmed.empty()) finish(operation);
}

std::optional<Message> Kademlia::write_of(const Operation& operation) {
    const uint64_t request = operation.outcome.id.value, position = operation.outcome.position;
    switch (operation.kind) {
        case Kind::Put: {
            Store store{request, operation.key, operation.value};
            uint64_t& count = store.value.version.count;
            count = std::min(std::max(count, operation.newest.version.count + 1), kVersionMax);
            if (store.value.kept_ms == 0) store.value.kept_ms = kDeletionKeptMs;
            return store;
        }
        case Kind::Repair:
            return Store{request, operation.key, operation.newest};
        case Kind::Provide:
        case Kind::Renew: {
            const auto found = announcements_.find(position);
            return Provide{
                request, position,
                found == announcements_.end() ? Holding::Nothing : found->second.holding};
        }
        default:
            return std::nullopt;
    }
}

void Kademlia::begin_write(Operation& operation) {
    operation.write = write_of(operation);
    if (!operation.write) return;
    DhtOutcome& outcome = operation.outcome;
    const Store* store = std::get_if<Store>(&*operation.write);
    for (const NodeId member : operation.lookup.nearest(kCopies)) {
        if (store && operation.versions[member] == store->value.version) {
            ++outcome.copies;
        } else if (member == self()) {
            const Stored stored = store ? answer(member, *store)
                                        : answer(member, std::get<Provide>(*operation.write));
            ++(stored.had_room ? outcome.copies : outcome.full);
        } else {
            operation.unconfirmed.push_back(member);
        }
    }
    ask(operation, operation.unconfirmed);
}

void Kademlia::finish(Operation& operation) {
    const auto owned = operations_.extract(operation.outcome.id);
    if (operation.write) plan_upkeep(operation);
    if (operation.is_upkeep()) return;
    DhtOutcome& outcome = outcomes_.emplace_back(std::move(operation.outcome));
    outcome.nearest = operation.lookup.nearest(1).front();
    outcome.hops = operation.lookup.hops_to(outcome.nearest);
    if (operation.kind == Kind::Get && operation.newest.life_ms > 0)
        outcome.value = std::move(operation.newest.bytes);
}

void Kademlia::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
    meet(from);
}

Found Kademlia::answer(const Find& find) {
    Found found{find.request, table_.nearest_to(find.position)};
    if (find.wanted == Wanted::Contacts) return found;
    if (find.wanted == Wanted::Providers) {
        found.providers = records_.providers_of(find.position);
        return found;
    }
    found.value = records_.value_of(find.key, now_);
    if (find.wanted == Wanted::Version || found.value.version <= find.known)
        found.value.bytes.clear();
    if (Records::Held* held = records_.find(find.key); held && find.wanted == Wanted::Repair)
        held->repair_due = draw_after(kRepairEvery, 2 * kRepairEvery);
    return found;
}

Stored Kademlia::answer(NodeId, const Store& store) {
    const bool is_new = !records_.find(store.key);
    if (!records_.store(store.key, store.value, now_)) return {store.request, false};
    if (is_new) records_.find(store.key)->repair_due = draw_after(kRepairEvery, 2 * kRepairEvery);
    return {store.request, true};
}

Stored Kademlia::answer(NodeId from, const Provide& provide) {
    return {provide.request, records_.set_provider(provide.position, from, provide.holding, now_)};
}

void Kademlia::on(NodeId from, const Found& found) {
    const auto open = operations_.find(OperationId(found.request));
    if (open == operations_.end()) return;
    Operation& operation = open->second;
    ++operation.outcome.replies;
    if (operation.write || !operation.lookup.on_answer(from, found.contacts)) return;
    absorb(operation, from, found);
    advance(operation);
}

void Kademlia::on(NodeId from, const Stored& stored) {
    const auto open = operations_.find(OperationId(stored.request));
    if (open == operations_.end()) return;
    Operation& operation = open->second;
    ++operation.outcome.replies;
    if (std::erase(operation.unconfirmed, from) == 0) return;
    ++(stored.had_room ? operation.outcome.copies : operation.outcome.full);
    advance(operation);
}

void Kademlia::tick(Duration elapsed) {
    now_ += elapsed;
    for (auto next = operations_.begin(); next != operations_.end();)
        tick(next++->second);
    start_upkeep();
}

void Kademlia::tick(Operation& operation) {
    Lookup::Overdue overdue;
    if (!operation.write)
        overdue = operation.lookup.tick();
    else if (++operation.write_ticks == kSilentTicks)
        overdue.silent = std::exchange(operation.unconfirmed, {});
    else if (is_resent_at(operation.write_ticks))
        overdue.late = operation.unconfirmed;
    for (const NodeId member : overdue.silent) {
        table_.remove(member);
        has_lost_contacts_ = true;
        ++operation.outcome.silent;
    }
    ask(operation, overdue.late);
    advance(operation);
}

Instant Kademlia::draw_after(Duration least, Duration most) {
    return now_ + least + Duration(prng_.below(static_cast<uint64_t>((most - least).count())));
}

void Kademlia::repair_around(NodeId member) {
    const Instant soon = now_ + kRepairWithin;
    for (auto& [key, held] : records_.values())
        if (held.repair_due > soon && table_.is_near(member, stable_hash(key)))
            held.repair_due = draw_after(seconds(1), kRepairWithin);
    for (auto& [position, announcement] : announcements_)
        if (announcement.due > soon && distance(member, position) <= announcement.reach)
            announcement.due = draw_after(seconds(1), kRepairWithin);
}

void Kademlia::start_upkeep() {
    if (now_ >= sweep_due_) {
        sweep_due_ = draw_after(milliseconds(500), milliseconds(1500));
        records_.expire(now_);
        repairs_.clear();
        for (const auto& [key, held] : records_.values())
            if (held.repair_due <= now_) repairs_.push_back(key);
        prng_.shuffle(repairs_);  // so that the holders share the work
    }
    size_t left = kUpkeepAtOnce;
    for (const auto& [id, operation] : operations_)
        left -= operation.is_upkeep();
    for (auto& [position, announcement] : announcements_) {
        if (left == 0 || announcement.due > now_) continue;
        --left;
        announcement.due = now_ + kProviderLife / 3;
        start(Kind::Renew, position);
    }
    for (; left > 0 && !repairs_.empty(); repairs_.pop_back()) {
        const Records::Held* held = records_.find(repairs_.back());
        if (!held || held->repair_due > now_) continue;
        --left;
        start(Kind::Repair, stable_hash(repairs_.back()), repairs_.back());
    }
}

void Kademlia::plan_upkeep(const Operation& ended) {
    const DhtOutcome& outcome = ended.outcome;
    const peer::Members holders = ended.lookup.nearest(kCopies);
    const Instant retry =
        outcome.silent > 0 ? draw_after(kRetryAfter, 2 * kRetryAfter) : Instant::max();
    if (const Store* store = std::get_if<Store>(&*ended.write)) {
        if (outcome.silent > 0) answer(self(), *store);  // only this member knows of the gap
        Records::Held* held = records_.find(ended.key);
        if (!held) return;
        held->repair_due = std::min(held->repair_due, retry);
        const bool is_surplus =
            outcome.silent == 0 && outcome.copies == kCopies && !peer::contains(holders, self());
        if (is_surplus && held->version <= store->value.version) records_.values().erase(ended.key);
    } else if (const auto own = announcements_.find(outcome.position);
               own != announcements_.end()) {
        own->second.due = std::min(own->second.due, retry);
        own->second.reach =
            holders.size() == kCopies ? distance(holders.back(), outcome.position) : UINT64_MAX;
    }
}

}  // namespace asterias::dht
