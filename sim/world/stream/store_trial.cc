#include "sim/world/stream/store_trial.h"

#include "base/checksum/crc32c.h"
#include "core/restore/moment.h"
#include "port/co_try.h"
#include "port/sync.h"
#include "service/backup/service.h"
#include "service/node/node.h"
#include "service/restore/items.h"
#include "sim/world/frame_faults.h"

namespace asterias::sim {
namespace {

constexpr Duration kStoreDeadline = seconds(4), kLatestEffect = seconds(12);

// Without right clocks, so many new moments show that the stream has caught up.
constexpr size_t kMomentsAfterHealing = 4;

}  // namespace

class FaultyStore::Client final : public port::ObjectStore {
public:
    Client(FaultyStore& store, port::Shard& shard) : store_(store), shard_(shard) {}

    port::Task<Result<>> put(std::string name, Bytes plain) override {
        const uint32_t checksum = crc32c(plain.view());
        const bool is_same = store_.checksums_.emplace(name, checksum).first->second == checksum;
        if (!is_same && store_.reused_name_.empty()) store_.reused_name_ = name;
        const Call call = store_.begin();
        const bool tears = call.fate != Fate::Done && store_.happens({0.25, 0.25}, "store.torn");
        if (tears) store_.files_.emplace(name, std::nullopt);
        store_.change(call, [name, plain](FaultyStore& store) { store.files_[name] = plain; });
        co_return co_await end(call);
    }

    port::Task<Result<Bytes>> get(std::string name) override {
        CO_TRY(co_await end(store_.begin()));
        const auto file = store_.files_.find(name);
        if (file == store_.files_.end() ||
            store_.happens(store_.faults_.missing, "store.not_found"))
            co_return fail(Errc::NotFound, "the store has no file " + name);
        if (!file->second) co_return fail(Errc::Corrupt, "the file " + name + " is torn");
        co_return *file->second;
    }

    // A listing that is wrong lacks a few names, many, or all.
    port::Task<Result<Sizes>> list(std::string folder) override {
        CO_TRY(co_await end(store_.begin()));
        constexpr double kShares[] = {0.1, 0.5, 1};
        const double omitted = store_.happens(store_.faults_.missing, "store.unlisted")
                                   ? kShares[store_.prng_.below(std::size(kShares))]
                                   : 0;
        folder += '/';
        Sizes sizes;
        for (auto file = store_.files_.lower_bound(folder);
             file != store_.files_.end() && file->first.starts_with(folder); ++file)
            if (omitted == 0 || !store_.prng_.chance(omitted))
                sizes[file->first] = file->second ? file->second->size() + 1 : 1;
        co_return sizes;
    }

    port::Task<Result<>> remove(std::vector<std::string> names) override {
        const Call call = store_.begin();
        for (const std::string& name : names)
            store_.change(
                call, [name](FaultyStore& store) { store.removed_ += store.files_.erase(name); });
        co_return co_await end(call);
    }

private:
    port::Task<Result<>> end(Call call) {
        co_await port::sleep(shard_, call.takes);
        store_.catch_up();
        if (call.fate == Fate::Hung) co_return fail(Errc::Timeout, "the store does not answer");
        if (call.fate == Fate::Failed) co_return fail(Errc::Io, "the store has failed");
        co_return Result<>{};
    }

    FaultyStore& store_;
    port::Shard& shard_;
};

std::shared_ptr<port::ObjectStore> FaultyStore::client(port::Shard& shard) {
    return std::make_shared<Client>(*this, shard);
}

void FaultyStore::set_faults(const StoreFault& faults) {
    faults_ = faults;
    outage_ends_ = {};
}

FaultyStore FaultyStore::frozen() {
    catch_up();
    FaultyStore copy(world_, prng_.split());
    copy.files_ = files_;
    copy.latency_ = {microseconds(1), microseconds(50)};
    return copy;
}

bool FaultyStore::happens(const Chances& chance, const char* site) {
    if (chance.low <= 0 || !prng_.chance(chance.low)) return false;
    world_.faults().hit(site);
    return true;
}

FaultyStore::Call FaultyStore::begin() {
    catch_up();
    const Duration latency = draw_between(prng_, latency_);
    if (world_.now() >= outage_ends_ && happens(faults_.outage, "store.outage"))
        outage_ends_ = world_.now() + draw_between(prng_, faults_.outage_for);
    if (world_.now() < outage_ends_ || happens(faults_.error, "store.error"))
        return {Fate::Failed, latency};
    if (happens(faults_.hang, "store.hang")) return {Fate::Hung, kStoreDeadline};
    return {Fate::Done, latency};
}

void FaultyStore::change(const Call& call, std::function<void(FaultyStore&)> effect) {
    if (world_.now() < outage_ends_ || (call.fate != Fate::Done && prng_.chance(0.5))) return;
    const Duration after = call.fate == Fate::Hung
                               ? draw_between(prng_, Times{Duration(0), kLatestEffect})
                               : call.takes / 2;
    if (after > call.takes) world_.faults().hit("store.late");
    effects_.emplace(world_.now() + after, std::move(effect));
}

void FaultyStore::catch_up() {
    while (!effects_.empty() && effects_.begin()->first <= world_.now())
        effects_.extract(effects_.begin()).mapped()(*this);
}

Result<> SimStoreHost::keep(const std::string& id, const Bytes& ticket) {
    tickets_[id] = ticket;
    return {};
}

std::vector<std::string> SimStoreHost::ids() const {
    std::vector<std::string> all;
    all.reserve(tickets_.size());
    for (const auto& [id, bytes] : tickets_)
        all.push_back(id);
    return all;
}

Bytes SimStoreHost::ticket(const std::string& id) const {
    const auto found = tickets_.find(id);
    return found == tickets_.end() ? Bytes() : found->second;
}

Result<port::StoreHost::Opened> SimStoreHost::open(const std::string& id) {
    if (!tickets_.contains(id)) return fail(Errc::NotFound, "this node lacks the ticket " + id);
    return Opened{files_, "simulated", true};
}

StoreTrial::StoreTrial(Cluster& cluster, const Profile& profile, Observations& seen,
                       Inspector inspector)
    : StreamTrial(cluster, profile, seen),
      inspector_(std::move(inspector)),
      store_(std::make_shared<FaultyStore>(cluster.world(), prng_.split())),
      has_right_clocks_(!profile.fault<ClockFault>()),
      every_(draw_ms(2000, 10'000)),
      keep_(draw_ms(3000, 15'000)) {
    Sizes sizes = cluster.sizes();
    sizes.store = store_;
    sizes.backup_pace = {.segment = draw_ms(200, 2000),
                         .progress = draw_ms(500, 5000),
                         .patrol = draw_ms(2000, 10'000),
                         .retry = draw_ms(200, 2000),
                         .segment_bytes = uint64_t{2048} << prng_.below(8),
                         .chunk_bytes = uint64_t{512} << prng_.below(8)};
    cluster.set_sizes(sizes);
}

bool StoreTrial::is_founded() {
    if (!is_scheduled_ && !is_busy(cluster_))
        send(cluster_, std::bind_front(&StoreTrial::schedule, this));
    return is_scheduled_ && (!rewind_ || rewind_->advance());
}

port::Task<> StoreTrial::schedule(node::Node& node) {
    const auto set = co_await node.backups().set_schedule({.ticket = Bytes::literal("ticket"),
                                                           .every_ms = every_ / milliseconds(1),
                                                           .keep_ms = keep_ / milliseconds(1)});
    is_scheduled_ = set.has_value();
    cluster_.tell("operator: schedule backups: " + (set ? "done" : set.error().describe()));
}

port::Task<> StoreTrial::request_backup(node::Node& node) {
    if (co_await node.backups().request_backup()) count("stream.backup_requested");
}

void StoreTrial::start() {
    if (const auto* faults = profile_.fault<StoreFault>()) store_->set_faults(*faults);
    World& world = cluster_.world();
    const NodeIndex machine = world.add_node("restorer", {.authenticated = false});
    wall_origin_ = microseconds(world.wall(machine).micros) - now();
    world.boot(machine, [this](const std::vector<port::Shard*>& shards) {
        auto scope = std::make_shared<port::Scope>(*shards[0]);
        scope->spawn("sim.restore", keep_restoring(*shards[0]));
        return scope;
    });
    world.call_at(world.now() + draw_ms(1000, 15'000),
                  [this] { send(cluster_, std::bind_front(&StoreTrial::request_backup, this)); });
}

void StoreTrial::heal() {
    store_->set_faults({});
    healed_ = now();
    restored_before_healing_ = latest_.size();
}

std::string StoreTrial::missing() {
    const bool is_fresh =
        has_right_clocks_ ? !latest_.empty() && time_of(latest_.back().moment.label_ms) > healed_
                          : latest_.size() >= restored_before_healing_ + kMomentsAfterHealing;
    if (is_fresh) return {};
    return "no moment after the faults can be restored; " +
           (latest_.empty() ? last_failure_ : "the last is " + name_of(latest_.back().moment));
}

std::string StoreTrial::missing_at_end() {
    is_over_ = true;
    if (!store_->reused_name().empty())
        breach("the file " + store_->reused_name() + " was written with two contents");
    if (rewind_ && !latest_.back().content.value_of(std::string(Rewind::kKept)))
        breach("the last moment lacks the writes after the disks went back");
    if (store_->removed() > 0) count("stream.pruned");
    return {};
}

CheckReport StoreTrial::judge(const History& history, const std::vector<std::string>& checks) {
    return check_moments(history, sightings_, checks);
}

port::Task<> StoreTrial::keep_restoring(port::Shard& shard) {
    while (!is_over_) {
        co_await port::sleep(shard, draw_ms(100, 1200));
        co_await restore_latest(shard);
        if (latest_.empty() || prng_.chance(0.4)) continue;
        if (has_right_clocks_ && prng_.chance(0.6))
            co_await restore_again(shard);
        else
            co_await restore_despite_faults(shard);
    }
}

port::Task<> StoreTrial::restore_latest(port::Shard& shard) {
    FaultyStore left = store_->frozen();
    auto restored = co_await restore(shard, left, {});
    if (!restored) {
        last_failure_ = restored.error().describe();
        // After a jump ahead, a gap seems longer than restore-distance-max.
        const bool names_earlier = last_failure_.contains("never reached the store. The last");
        if (!latest_.empty() && (has_right_clocks_ || !names_earlier))
            breach("after " + name_of(latest_.back().moment) +
                   " was restored, the latest moment fails: " + last_failure_);
        co_return;
    }
    const stream::Moment& moment = restored->moment;
    if (!latest_.empty()) {
        const stream::Moment& before = latest_.back().moment;
        if (restored->timeline != latest_.back().timeline) {
            if (moment.timeline == before.timeline &&
                !(rewind_ && latest_.back().content.value_of(std::string(Rewind::kLost))))
                breach("a timeline has begun without a cause, at " + name_of(moment));
            count("stream.new_timeline");
        } else if (moment.number <= before.number) {
            if (moment.number < before.number)
                breach("the latest moment was " + name_of(before) + ", and is " + name_of(moment));
            co_return;
        }
    }
    take(*restored);
    if (has_right_clocks_ && !latest_.empty())
        co_await restore_between(shard, left, latest_.back().moment.label_ms, moment.label_ms);
    latest_.push_back(std::move(*restored));
}

// A wrong moment is rare. One that waits for entries of a new leader is also never the latest one.
port::Task<> StoreTrial::restore_between(port::Shard& shard, FaultyStore& store, int64_t after_ms,
                                         int64_t before_ms) {
    for (;;) {
        const auto restored = co_await restore(shard, store, {.to_ms = before_ms - 1});
        if (!restored || restored->moment.label_ms <= after_ms) co_return;
        if (restored->moment.label_ms >= before_ms) {
            breach("a restore before " + name_of(restored->moment) + " gives that moment");
            co_return;
        }
        take(*restored);
        before_ms = restored->moment.label_ms;
    }
}

port::Task<> StoreTrial::restore_again(port::Shard& shard) {
    const size_t chosen = latest_.size() - 1 - prng_.below(std::min<size_t>(latest_.size(), 12));
    const stream::Moment wanted = latest_[chosen].moment;
    if (time_of(wanted.label_ms) + keep_ < now() + kLabelError) co_return;
    FaultyStore left = store_->frozen();
    auto restored = co_await restore(shard, left, {.to_ms = wanted.label_ms});
    count("stream.restored_again");
    // Nodes that were given up may have gone on shipping, so two timelines can have this time.
    const bool has_forked = latest_.front().timeline != latest_.back().timeline;
    if (!restored && restored.error().code == Errc::Conflict && has_forked)
        restored = co_await restore(shard, left, {wanted.label_ms, latest_[chosen].timeline});
    if (!restored)
        breach(name_of(wanted) + " is no longer restorable: " + restored.error().describe());
    else if (restored->moment.label_ms != wanted.label_ms)
        breach("the time of " + name_of(wanted) + " gives " + name_of(restored->moment));
    else if (restored->moment == wanted && restored->content != latest_[chosen].content)
        breach(name_of(wanted) + " has another content than when it was first restored");
}

port::Task<> StoreTrial::restore_despite_faults(port::Shard& shard) {
    const int64_t to_ms = latest_.back().moment.label_ms - static_cast<int64_t>(prng_.below(5000));
    const auto restored = co_await restore(shard, *store_, {.to_ms = to_ms});
    if (!restored) co_return;
    if (restored->moment.label_ms > to_ms)
        breach("a restore to " + std::to_string(to_ms) + " gives " + name_of(restored->moment));
    take(*restored);
}

// The reader hardly rests, so that it does not sit out the faults.
port::Task<Result<StoreTrial::Restore>> StoreTrial::restore(port::Shard& shard, FaultyStore& store,
                                                            restore::Wish wish) {
    const std::shared_ptr<port::ObjectStore> files = store.client(shard);
    const auto rest = [](port::Shard* on, Duration time) -> port::Task<> {
        co_await port::sleep(*on, time / 100);
    };
    restore::Reader reader(*files, std::bind_front(rest, &shard));
    engine::MemImage image;
    const auto engine = engine::open_mem(image, {.prng = prng_.split()}).value();
    const restore::Replayed replayed =
        CO_TRY(co_await restore::replay(reader, *engine, {.wish = wish}));
    Restore made{replayed.moment, {}, replayed.timeline.id};
    const auto view = engine->snapshot();
    for (const catalogue::Keyspace* keyspace : restore::keyspaces_of(replayed.catalogue)) {
        std::vector<kv::Item> items;
        Result<> read = restore::read_items(*view, replayed, *keyspace, [&items](kv::Item item) {
            items.push_back(std::move(item));
            return Result<>();
        });
        if (read && keyspace->settings.mode != dial::Mode::Ap)
            read = made.content.load(keyspace->name, items);
        if (read) continue;
        breach(name_of(made.moment) + " cannot be read: " + read.error().describe());
        co_return std::unexpected(read.error());
    }
    co_return made;
}

void StoreTrial::take(const Restore& restored) {
    Sighting sighting{name_of(restored.moment), Duration(0), now(), {}};
    if (has_right_clocks_) {
        sighting.earliest = time_of(restored.moment.label_ms) - kLabelError;
        sighting.latest = std::min(now(), time_of(restored.moment.label_ms) + kLabelError);
    }
    for (const std::string& key : written_keys(seen_.recorder.history()))
        sighting.values[key] = restored.content.value_of(key);
    if (rewind_ && restored.content.value_of(std::string(Rewind::kLost)) &&
        restored.content.value_of(std::string(Rewind::kKept)))
        breach(sighting.name + " mixes two histories");
    inspector_(restored.content, sighting.earliest, sighting.latest);
    cluster_.tell("restored " + sighting.name);
    count("stream.restored");
    sightings_.push_back(std::move(sighting));
}

std::string StoreTrial::name_of(const stream::Moment& moment) const {
    const uint64_t term = moment.number >> stream::kMomentCountBits;
    return "moment " + std::to_string(term) + "." +
           std::to_string(moment.number - (term << stream::kMomentCountBits)) + " of " +
           std::to_string(time_of(moment.label_ms) / milliseconds(1)) + " ms";
}

}  // namespace asterias::sim
