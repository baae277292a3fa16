// sim/world/stream/stream_trial.h: what a run does with the stream of changes (`world stream=`).
// store_trial.h restores moments from a store, and site_trial.h moves between two sites.
#pragma once

#include <map>

#include "sim/check/moments.h"
#include "sim/world/client.h"
#include "sim/world/cluster.h"

namespace asterias::sim {

// All disks of a cluster go back to a cold copy. The cluster writes the key kLost between the copy
// and its return, and the key kKept after it, at the same log indexes. No state of the cluster has
// ever had both keys, so no reader of its stream may have them.
class Rewind {
public:
    static constexpr std::string_view kLost = "rewind-lost", kKept = "rewind-kept";

    // `cluster` outlives this object, and does not run after its end.
    explicit Rewind(Cluster& cluster) : cluster_(cluster) {}

    // Call it until it returns true. Requires: the reader of the stream has begun.
    bool advance();

private:
    enum class Stage : uint8_t { New, Before, Lost, Kept, Over };

    void write(std::string_view key);

    Cluster& cluster_;
    Stage stage_ = Stage::New;
    Duration until_{}, next_write_{};
    uint64_t writes_ = 0, acknowledged_ = 0;  // the latter counts within a stage
    std::function<void()> go_back_;
};

class Restored;

class StreamTrial {
public:
    // Judges further data of a moment, whose instant lies between the two times.
    using Inspector = std::function<void(const Restored&, Duration earliest, Duration latest)>;

    // Null for the word `none`. Call it before the cluster boots. The references outlive the trial,
    // and the cluster does not run after its end.
    static std::unique_ptr<StreamTrial> make(Cluster& cluster, const Profile& profile,
                                             Observations& seen, Inspector inspector);
    virtual ~StreamTrial() = default;

    // Whether the stream has begun. If it has not, it is ordered.
    virtual bool is_founded() = 0;
    // The faults begin, and they end.
    virtual void start() = 0;
    virtual void heal() = 0;
    // These two are asked until they return an empty text, the first one while clients still work,
    // and the second one after their final reads. They say what has not come to its end.
    virtual std::string missing() = 0;
    virtual std::string missing_at_end() = 0;
    // Whether the first site will never serve again, for a reason that the manual names.
    virtual bool is_stranded() const { return false; }
    // Whether the clients of the second site may write.
    virtual const bool* second_site_writes() const { return nullptr; }

    // Turns all that clients were told into the history of one copy of the data.
    virtual void prepare(History&) {}
    // Requires: the prepared `history` passes `checks`.
    virtual CheckReport judge(const History& history, const std::vector<std::string>& checks) = 0;
    const std::vector<std::string>& breaches() const { return breaches_; }

protected:
    // How far the label of a moment may be from its instant, if the clocks are right.
    static constexpr Duration kLabelError = milliseconds(250);

    using Errand = std::function<port::Task<>(node::Node&)>;

    StreamTrial(Cluster& cluster, const Profile& profile, Observations& seen);

    // Runs `errand` on some node of the site that serves, if there is one.
    void send(Cluster& site, Errand errand);
    // False if each errand at the site has ended, or its process has.
    bool is_busy(const Cluster& site) const;
    void breach(std::string text);
    void count(const char* site) { cluster_.world().faults().hit(site); }
    Duration now() const { return cluster_.now(); }
    Duration draw_ms(uint64_t low, uint64_t high) { return milliseconds(prng_.between(low, high)); }

    Cluster& cluster_;
    const Profile& profile_;
    Observations& seen_;
    Prng prng_;
    std::optional<Rewind> rewind_;  // happens before the clients and the faults begin

private:
    static port::Task<> counted(Errand errand, node::Node& node, uint64_t* open);

    std::map<std::pair<NodeIndex, uint64_t>, uint64_t> open_;  // by machine and boot
    std::vector<std::string> breaches_;
};

}  // namespace asterias::sim
