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

#include "core/restore/choice.h"
#include "core/stream/types.h"
#include "sim/world/stream/faulty_store.h"
#include "sim/world/stream/restored.h"
#include "sim/world/stream/stream_trial.h"

namespace asterias::sim {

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
