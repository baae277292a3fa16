#include "facet/consumer/epochs/group.h"

#include <map>
#include <set>

#include "base/hash.h"
#include "base/mutant.h"

namespace asterias::consumer::epochs {
namespace {

// A change of the user's rights does not change the list of topics, so matches also age.
constexpr int64_t kMatchesKeptMs = 600'000;

uint64_t stored_size(const Subscription& subscription) {
    return members::encode(subscription).size();
}

// A large group is refreshed at most once in this time, so members that start together share the
// cost of one assignment.
constexpr uint64_t kLargeGroupMembers = 32;
constexpr int64_t kRefreshPauseMs = 1000;
constexpr uint64_t kWorkOfPartition = 64;

int32_t epoch_after(int32_t epoch) { return epoch == INT32_MAX ? 1 : epoch + 1; }

template <typename Record>
Record& value_or_new(std::optional<Record>& record) {
    return record ? *record : record.emplace();
}

// The assignor that most members have asked for.
Assignor elect_assignor(const std::vector<Consumer*>& all) {
    const auto votes = [&all](Assignor assignor) {
        return std::ranges::count(all, std::optional(assignor), &Consumer::assignor);
    };
    return votes(Assignor::Range) > votes(Assignor::Uniform) ? Assignor::Range : Assignor::Uniform;
}

std::vector<size_t> indexes_in(const Topics& topics, const Subscription& subscription) {
    std::vector<size_t> indexes;
    for (const Names* names : {&subscription.names, &subscription.matches})
        for (const std::string& name : *names)
            if (const Topic* topic = find_topic(topics, name))
                indexes.push_back(topic - topics.data());
    make_set(indexes);
    return indexes;
}

// Whether two subscriptions are equal, apart from their matches.
bool asks_the_same(const Subscription& one, const Subscription& other) {
    return one.names == other.names && one.pattern == other.pattern && one.user == other.user;
}

}  // namespace

void Subscriptions::save() {
    bodies_.write_back(store_);
    uses_.write_back(store_);
}

std::optional<Subscription>& Subscriptions::body(const std::string& key) {
    return bodies_.load(store_, key_of(Table::Subscription, group_, key));
}

std::optional<SubscriptionUse>& Subscriptions::use(const std::string& key) {
    return uses_.load(store_, key_of(Table::SubscriptionUse, group_, key));
}

std::string Subscriptions::acquire(Subscription wanted) {
    const Bytes identity = members::encode(Subscription{wanted.names, wanted.pattern, wanted.user});
    uint64_t number = stable_hash(identity.view());
    std::string key = std::to_string(number);
    while (use(key) && !asks_the_same(at(key), wanted))
        key = std::to_string(++number);
    if (!use(key)) {
        use(key) = SubscriptionUse{.has_pattern = !wanted.pattern.empty()};
        bytes_ += stored_size(wanted);
        body(key) = std::move(wanted);
    }
    share(key);
    return key;
}

void Subscriptions::release(const std::string& key) {
    if (--use(key).value().members > 0) return;
    bytes_ -= stored_size(at(key));
    body(key).reset();
    use(key).reset();
}

bool Subscriptions::needs_matches(const std::string& key, uint64_t list_version) {
    const SubscriptionUse& own = use(key).value();
    const int64_t age_ms = store_.now_ms() - own.matched_ms;
    return own.has_pattern &&
           (own.list_version != list_version || age_ms < 0 || age_ms >= kMatchesKeptMs);
}

bool Subscriptions::set_matches(const std::string& key, uint64_t list_version,
                                const Names& matches) {
    SubscriptionUse& own = use(key).value();
    own.list_version = list_version;
    own.matched_ms = store_.now_ms();
    Subscription& subscription = body(key).value();
    if (subscription.matches == matches) return false;
    bytes_ -= stored_size(subscription);
    subscription.matches = matches;
    bytes_ += stored_size(subscription);
    return true;
}

EpochGroup::EpochGroup(Store& store, Group& group)
    : store_(store),
      group_(group),
      record_(group.record),
      record_before_(members::encode(record_)),
      is_open_(record_.epoch_members > 0),
      plan_(value_or_new(plans_.load(store, key_of(Table::Plan, group.name_)))),
      subscriptions_(store, group.name_, plan_.subscription_bytes) {}

std::string EpochGroup::key(Table table, std::string_view part) const {
    return group_.key(table, part);
}

TopicsRecord& EpochGroup::topics_record() {
    return value_or_new(topics_.load(store_, key_of(Table::Topics, group_.name_)));
}

void EpochGroup::open(Topics topics) {
    is_open_ = true;
    std::erase_if(topics, [](const Topic& topic) { return topic.partitions == 0; });
    topics_record().topics = std::move(topics);
    record_.protocol_type = kConsumerProtocolType;
    record_.protocol.clear();
    record_.leader.clear();
    record_.joined = 0;
    record_.gathers_until_ms = 0;
    raise_epoch();
    plan_.epoch = record_.generation;
    group_.set_phase(Phase::Targeting);
}

// Classic members keep what they hold until they join the round that begins here.
void EpochGroup::close() {
    for (Consumer* member : all_members())
        forget(*member);
    topics_.load(store_, key_of(Table::Topics, group_.name_)).reset();
    plans_.load(store_, key_of(Table::Plan, group_.name_)).reset();
    group_.set_phase(record_.members > 0 ? Phase::Joining : Phase::Vacant);
}

void EpochGroup::save() {
    if (!is_open_) return;
    if (record_.epoch_members == 0)
        close();
    else if (plan_.epoch != record_.generation)
        record_.phase = Phase::Targeting;
    else
        record_.phase = plan_.settled == record_.members ? Phase::Reconciled : Phase::Reconciling;
    plans_.write_back(store_);
    topics_.write_back(store_);
    consumers_.write_back(store_);
    holdings_.write_back(store_);
    subscriptions_.save();
    if (members::encode(record_) != record_before_) group_.save();
}

Consumer* EpochGroup::find(const std::string& id) {
    return consumers_.find(store_, key(Table::Consumer, id));
}

Consumer* EpochGroup::holder_of(const std::string& instance) {
    const auto id = group_.holder_of(instance);
    return id ? find(*id) : nullptr;
}

Answer<Consumer*> EpochGroup::identify(const Sender& sender) {
    if (const auto holder = group_.holder_of(sender.instance); holder && *holder != sender.member)
        return refuse(Refusal::FencedInstance);
    Consumer* member = find(sender.member);
    if (!member || (!sender.instance.empty() && sender.instance != member->instance))
        return refuse(Refusal::UnknownMember);
    return member;
}

std::vector<Consumer*> EpochGroup::all_members() {
    auto& entries = consumers_.entries;
    const size_t stored_max = record_.members + entries.size();
    for (const kv::Pair& pair :
         store_.with_prefix(key_of(Table::Consumer, group_.name_), stored_max))
        if (const auto [at, is_new] = entries.try_emplace(pair.key.str()); is_new)
            at->second = {members::decode<Consumer>(pair.value).value(), pair.value};
    std::vector<Consumer*> all;
    for (auto& [own_key, entry] : entries)
        if (entry.value) all.push_back(&*entry.value);
    return all;
}

Consumer& EpochGroup::add(const std::string& id, const std::string& instance, bool is_classic) {
    Consumer& member = consumers_.load(store_, key(Table::Consumer, id)).emplace();
    member.id = id;
    member.instance = instance;
    member.is_classic = is_classic;
    record_.members += !is_classic;
    record_.epoch_members += !is_classic;
    if (!is_classic) record_.member_bytes += id.size() + instance.size();
    if (!instance.empty()) store_.put(key(Table::Instance, instance), Bytes::copy(id));
    return member;
}

// Removes what this class stores about the member.
void EpochGroup::forget(Consumer& member) {
    vacate(member);
    subscriptions_.release(member.subscription);
    consumers_.load(store_, key(Table::Consumer, member.id)).reset();
}

// Group has already removed a classic member that another classic one replaces.
void EpochGroup::remove(Consumer& member) {
    const std::string own_key = key(Table::Member, member.id);
    if (!member.is_classic) {
        --record_.members;
        --record_.epoch_members;
        record_.member_bytes -= member.id.size() + member.instance.size();
        kv::end_lease(store_.run(), own_key);
        if (!member.instance.empty()) store_.remove(key(Table::Instance, member.instance));
    } else if (const auto classic = store_.get_as<Member>(own_key)) {
        group_.count(*classic, -1);
        group_.erase(*classic);
    }
    forget(member);
}

void EpochGroup::replace(Consumer& former, Consumer& successor) {
    successor.target = former.target;
    successor.assignor = former.assignor;
    successor.subscription = former.subscription;
    subscriptions_.share(successor.subscription);
    remove(former);
    store_.put(key(Table::Instance, successor.instance), Bytes::copy(successor.id));
}

// If the group becomes classic, its epoch stays, so the others can still commit before they join.
void EpochGroup::expel(Consumer& member) {
    remove(member);
    if (record_.epoch_members > 0) raise_epoch();
}

// A changed pattern keeps the old matches until it has its own, so no partition moves in between.
void EpochGroup::subscribe(Consumer& member, Subscription wanted) {
    make_set(wanted.names);
    if (!member.subscription.empty()) {
        const Subscription& before = subscriptions_.at(member.subscription);
        if (asks_the_same(before, wanted)) return;
        if (!wanted.pattern.empty() && wanted.user == before.user) wanted.matches = before.matches;
        subscriptions_.release(member.subscription);
    }
    member.subscription = subscriptions_.acquire(std::move(wanted));
    raise_epoch();
}

void EpochGroup::raise_epoch() { record_.generation = epoch_after(record_.generation); }

bool EpochGroup::is_due(uint64_t list_version) const {
    const int64_t age_ms = store_.now_ms() - plan_.refreshed_ms;
    if (record_.members >= kLargeGroupMembers && age_ms >= 0 && age_ms < kRefreshPauseMs)
        return false;
    return plan_.epoch != record_.generation || plan_.list_version != list_version;
}

Names EpochGroup::subscribed_names() {
    std::set<std::string_view> seen;
    Names all;
    for (const Consumer* member : all_members()) {
        if (!seen.insert(member->subscription).second) continue;
        const Subscription& subscription = subscriptions_.at(member->subscription);
        all.insert(all.end(), subscription.names.begin(), subscription.names.end());
        all.insert(all.end(), subscription.matches.begin(), subscription.matches.end());
    }
    make_set(all);
    return all;
}

bool EpochGroup::refresh(uint64_t list_version, const Topics& found) {
    Topics existing;
    for (const std::string& name : subscribed_names()) {
        const Topic* topic = find_topic(found, name);
        if (!topic) return false;
        if (topic->partitions > 0) existing.push_back(*topic);
    }
    plan_.list_version = list_version;
    plan_.refreshed_ms = store_.now_ms();
    if (plan_.epoch == record_.generation && existing != topics()) raise_epoch();
    topics_record().topics = std::move(existing);
    if (plan_.epoch != record_.generation) compute_targets();
    return true;
}

// Static members are ordered by their instance IDs, so the range assignor ignores their restarts.
void EpochGroup::compute_targets() {
    std::vector<Consumer*> all = all_members();
    std::ranges::sort(all, {}, [](const Consumer* member) {
        return std::tuple(member->instance.empty(), std::string_view(member->instance),
                          std::string_view(member->id));
    });
    Demand demand{topics()};
    uint64_t partitions = 0;
    for (const Topic& topic : demand.topics)
        partitions += topic.partitions;
    store_.expect(partitions * kWorkOfPartition);
    std::map<std::string_view, size_t> numbers;
    for (Consumer* member : all) {
        const auto [at, is_new] = numbers.try_emplace(member->subscription, numbers.size());
        if (is_new)
            demand.subscriptions.push_back(
                indexes_in(demand.topics, subscriptions_.at(member->subscription)));
        demand.members.push_back({at->second, std::move(member->target)});
    }
    plan_.assignor = elect_assignor(all);
    plan_.epoch = record_.generation;
    plan_.settled = 0;
    std::vector<Partitions> targets = assign_partitions(plan_.assignor, demand);
    for (size_t i = 0; i < all.size(); ++i) {
        Consumer& member = *all[i];
        member.target = std::move(targets[i]);
        // The heartbeat of a classic member is a read, which cannot start a timer.
        if (member.is_classic && !member.has_deadline &&
            !without(member.assigned, member.target).empty())
            start_deadline(member);
    }
}

std::optional<Holdings>& EpochGroup::holdings_of(uint64_t topic_id) {
    return holdings_.load(store_, key(Table::Holdings, std::to_string(topic_id)));
}

bool EpochGroup::is_held(TopicPartition partition) {
    const std::optional<Holdings>& held = holdings_of(partition.topic_id);
    const size_t byte = partition.index / 8;
    return held && byte < held->bits.size() && (held->bits[byte] >> partition.index % 8 & 1) != 0;
}

void EpochGroup::set_held(TopicPartition partition, bool is_taken) {
    if (is_held(partition) == is_taken) return;
    std::optional<Holdings>& held = holdings_of(partition.topic_id);
    std::string& bits = value_or_new(held).bits;
    const size_t byte = partition.index / 8;
    if (bits.size() <= byte) bits.resize(byte + 1);
    bits[byte] = static_cast<char>(bits[byte] ^ 1 << partition.index % 8);
    while (!bits.empty() && bits.back() == 0)
        bits.pop_back();
    if (bits.empty()) held.reset();
}

void EpochGroup::take(Consumer& member, const Partitions& wanted) {
    const auto before = std::ssize(member.assigned);
    for (const TopicPartition& partition : wanted) {
        if (is_held(partition)) continue;
        set_held(partition, true);
        member.assigned.push_back(partition);
    }
    if (std::ssize(member.assigned) == before) return;
    make_set(member.assigned);
    member.is_confirmed = false;
}

void EpochGroup::release(const Partitions& partitions) {
    for (const TopicPartition& partition : partitions)
        set_held(partition, false);
}

void EpochGroup::vacate(Consumer& member) {
    release(std::exchange(member.assigned, {}));
    release(std::exchange(member.revoking, {}));
    end_deadline(member);
    note_progress(member, false);
}

void EpochGroup::start_deadline(Consumer& member) {
    member.has_deadline = true;
    kv::begin_lease(store_.run(), key(Table::Deadline, member.id), member.rebalance_ms);
}

void EpochGroup::end_deadline(Consumer& member) {
    if (std::exchange(member.has_deadline, false))
        kv::end_lease(store_.run(), key(Table::Deadline, member.id));
}

void EpochGroup::note_progress(Consumer& member, bool is_settled) {
    plan_.settled -= member.settled_epoch == plan_.epoch;
    plan_.settled += is_settled;
    member.settled_epoch = is_settled ? plan_.epoch : 0;
}

// A member stays in its epoch while it gives partitions up, so that it can commit their offsets.
void EpochGroup::reconcile(Consumer& member, const std::optional<Partitions>& owned) {
    const auto owns_any = [&owned](const Partitions& some) {
        return !some.empty() && (!owned || without(some, *owned).size() < some.size());
    };
    if (member.settled_epoch == plan_.epoch || owns_any(member.revoking)) return;
    int32_t epoch = member.revoking.empty() ? member.epoch : epoch_after(member.epoch);
    release(std::exchange(member.revoking, {}));
    Partitions surplus = without(member.assigned, member.target);
    member.assigned = without(member.assigned, surplus);
    member.is_confirmed &= surplus.empty();
    if (owns_any(surplus)) {
        if (MUTANT(consumer_freed_before_given_up)) release(surplus);
        member.revoking = std::move(surplus);
        start_deadline(member);
    } else {
        release(surplus);
        end_deadline(member);
        take(member, without(member.target, member.assigned));
        epoch = plan_.epoch;
        note_progress(member, member.assigned.size() == member.target.size());
    }
    if (epoch != member.epoch) member.previous_epoch = std::exchange(member.epoch, epoch);
}

bool EpochGroup::is_behind(const Consumer& member) {
    if (member.epoch != plan_.epoch || !member.revoking.empty()) return true;
    return !std::ranges::all_of(without(member.target, member.assigned),
                                [this](TopicPartition partition) { return is_held(partition); });
}

}  // namespace asterias::consumer::epochs
