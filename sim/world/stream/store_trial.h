// sim/world/stream/store_trial.h: the cluster ships to a faulty store, and another machine keeps
// restoring moments from that store with the code of `asterias restore --to`.
//
// 1. Each restored moment passes sim/check/moments.h. With right clocks, it lies at its label.
// 2. If the cluster vanished at any time after its first backup, a restore would succeed, and would
//    not go behind a moment that an earlier restore has reached.
// 3. Within the retention period, a moment stays restorable and keeps its content.
// 4. A restore that meets the store's faults may fail, but returns nothing wrong.
// 5. When the faults have ended, new moments become restorable again.
// 6. After a Rewind, each moment is of one history, and the last one is of the new history.
#pragma once

#include <functional>
#include <optional>

#include "core/restore/choice.h"
#include "core/stream/types.h"
#include "port/object_store.h"
#include "runtime/sim/world.h"
#include "sim/scenario/scenario.h"
#include "sim/world/stream/restored.h"
#include "sim/world/stream/stream_trial.h"

namespace asterias::sim {

// The store of the scheduled backups, with every fault that port/object_store.h allows. A call that
// has begun takes effect even if its process ends.
class FaultyStore {
public:
    // `world` outlives the store and its clients.
    FaultyStore(World& world, Prng prng) : world_(world), prng_(prng) {}

    // The store outlives the result. Its calls take their time on `shard`.
    std::shared_ptr<port::ObjectStore> client(port::Shard& shard);
    void set_faults(const StoreFault& faults);
    // Returns the files as a disaster would leave them now, in a store that has no faults.
    FaultyStore frozen();

    // The first name that was written with two contents, or an empty text.
    const std::string& reused_name() const { return reused_name_; }
    uint64_t removed() const { return removed_; }

private:
    class Client;
    enum class Fate : uint8_t { Done, Failed, Hung };
    struct Call {
        Fate fate = Fate::Done;
        Duration takes{};
    };

    Call begin();
    // Schedules the effect of a call. That of a failed one may never come, or come late.
    void change(const Call& call, std::function<void(FaultyStore&)> effect);
    void catch_up();
    bool happens(const Chances& chance, const char* site);

    World& world_;
    Prng prng_;
    Times latency_{milliseconds(1), milliseconds(60)};
    StoreFault faults_;
    Instant outage_ends_{};
    std::map<std::string, std::optional<Bytes>> files_;  // a torn file has no content
    std::map<std::string, uint32_t> checksums_;          // of all that was ever put
    std::multimap<Instant, std::function<void(FaultyStore&)>> effects_;
    std::string reused_name_;
    uint64_t removed_ = 0;
};

// One process's access to the store, whatever its ticket says.
class SimStoreHost final : public port::StoreHost {
public:
    using Tickets = std::map<std::string, Bytes>;

    // All three outlive this. The tickets are those of the machine.
    SimStoreHost(FaultyStore& store, port::Shard& shard, Tickets& tickets)
        : files_(store.client(shard)), tickets_(tickets) {}

    Result<> keep(const std::string& id, const Bytes& ticket) override;
    std::vector<std::string> ids() const override;
    Bytes ticket(const std::string& id) const override;
    void forget(const std::string& id) override { tickets_.erase(id); }
    Result<Opened> open(const std::string& id) override;
    void close() override {}

private:
    const std::shared_ptr<port::ObjectStore> files_;
    Tickets& tickets_;
};

class StoreTrial final : public StreamTrial {
public:
    StoreTrial(Cluster& cluster, const Profile& profile, Observations& seen, Inspector inspector);

    bool is_founded() override;
    void start() override;
    void heal() override;
    std::string missing() override;
    std::string missing_at_end() override;
    CheckReport judge(const History& history, const std::vector<std::string>& checks) override;

private:
    struct Restore {
        stream::Moment moment;
        Restored content;
        uint64_t timeline = 0;  // of the store
    };

    // The node, the shard and the store outlive these tasks.
    port::Task<> schedule(node::Node& node);
    port::Task<> request_backup(node::Node& node);
    port::Task<> keep_restoring(port::Shard& shard);
    port::Task<> restore_latest(port::Shard& shard);
    port::Task<> restore_between(port::Shard& shard, FaultyStore& store, int64_t after_ms,
                                 int64_t before_ms);
    port::Task<> restore_again(port::Shard& shard);
    port::Task<> restore_despite_faults(port::Shard& shard);
    port::Task<Result<Restore>> restore(port::Shard& shard, FaultyStore& store, restore::Wish wish);

    void take(const Restore& restored);
    Duration time_of(int64_t label_ms) const { return milliseconds(label_ms) - wall_origin_; }
    std::string name_of(const stream::Moment& moment) const;

    const Inspector inspector_;
    const std::shared_ptr<FaultyStore> store_;
    const bool has_right_clocks_;
    const Duration every_, keep_;
    Duration wall_origin_{};  // what a right clock shows at the time 0
    bool is_scheduled_ = false, is_over_ = false;
    std::optional<Duration> healed_;
    size_t restored_before_healing_ = 0;
    std::vector<Restore> latest_;  // each has a later moment than the one before it
    std::string last_failure_;
    std::vector<Sighting> sightings_;
};

}  // namespace asterias::sim
