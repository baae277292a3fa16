// sim/world/stream/site_trial.h: a second cluster follows the first over a link that is slow and
// sometimes cut. Both have faults and clients. An operator keeps switching the sites, and ends with
// the first one as the primary.
//
// 1. The writes of both sites make one history, so a switch loses nothing, and no standby writes.
// 2. A read at a standby is of one moment, which is no older than the lag that the site has shown.
// 3. A forced promotion keeps a moment within that lag (sim/check/moments.h), and a new history
//    begins with it. Once the old site says that it is fenced, it takes no write.
// 4. In the end, the standby has all that the primary has. An old primary that has removed a group
//    of the promoted moment cannot follow, and must say so.
// 5. Over all changes of the primary, a key never gets an earlier ETag again, and revisions rise.
// 6. After a Rewind, the standby never has both histories. It says that it has diverged, and
//    follows again when it is told to.
#pragma once

#include <array>
#include <set>

#include "sim/world/stream/stream_trial.h"
#include "wire/admin/status.h"

namespace asterias::sim {

// The clients of the second site have IDs in this range.
inline constexpr uint64_t kSecondSiteClients = 2000, kSecondSiteClientsEnd = 4000;

class SiteTrial final : public StreamTrial {
public:
    SiteTrial(Cluster& cluster, const Profile& profile, Observations& seen);

    bool is_founded() override;
    void start() override;
    void heal() override;
    std::string missing() override;
    std::string missing_at_end() override;
    bool is_stranded() const override;
    const bool* second_site_writes() const override { return &second_writes_; }
    void prepare(History& history) override;
    CheckReport judge(const History& history, const std::vector<std::string>& checks) override;

private:
    enum class Stage : uint8_t { Resting, Switching, Forcing, Reading, Fencing, Discarding };
    enum class Order : uint8_t { Promote, Cancel, Force, Follow };
    struct Period {
        Duration from, until = kNever;
    };
    struct Site {
        Cluster* cluster = nullptr;
        admin::Site status{};         // the latest answer
        Duration asked{-1};           // when its question was sent
        std::vector<Period> leads{};  // in which it was certainly the only primary
        // From each time on, the site has claimed to have all writes up to the other time.
        std::map<Duration, Duration> has_through{{Duration::min(), Duration(0)}};
    };

    // The node outlives these tasks.
    port::Task<> invite(node::Node& node);
    port::Task<> look(size_t site, node::Node& node);
    port::Task<> order(Order what, node::Node& node);

    bool follows_after_rewind();
    void tick();
    void probe_versions();
    void advance();
    void begin_change();
    void enter(Stage stage);
    // Sends the order to the site once a second, unless the site is busy.
    void repeat(Order what, size_t site);
    // True if the site has said so since the present stage began.
    bool says(size_t site, std::string_view phase) const;
    bool follows(size_t site) const;
    void set_cut(bool is_cut);
    std::shared_ptr<Client> read_second_site(Observations& seen, uint64_t id);
    void take_promoted_state();
    void age(Op& op) const;

    std::array<Site, 2> sites_;
    size_t primary_ = 0;
    uint64_t epoch_ = 0;  // of the primary, when the last change began
    Stage stage_ = Stage::Resting;
    Duration stage_began_{}, rests_until_{}, next_order_{}, cut_until_{};
    bool wants_force_, second_writes_, is_cut_ = false, is_healed_ = false;
    bool has_followed_ = false, has_kept_key_ = false;  // before and after a Rewind
    std::string token_;
    uint64_t probes_ = 0, revision_ = 0;  // the highest revision that a probe was told
    std::set<int64_t> versions_;          // that the key of the probes has had
    // These members describe the forced promotion.
    Observations promoted_reads_;
    std::optional<Sighting> promoted_;
    Duration fenced_ = kNever, discarded_ = kNever, rejoined_ = kNever;
    History discarded_history_;
    std::weak_ptr<Client> reader_;
    std::optional<Duration> quiet_since_;
};

}  // namespace asterias::sim
