// sim/world/modes/trial.h: clients of one keyspace with a mode, and their judge (`world trial=`).
// They call execute::Strategy of the nodes, because they need the evidence of every reply. They
// never wait for a reply before the next command, and all their times are the simulator's own.
#pragma once

#include <map>

#include "service/cluster/keyspaces/keyspace_changer.h"
#include "sim/world/cluster.h"

namespace asterias::sim {

class Restored;

class Trial {
public:
    // Null for the word `none`. The cluster outlives the trial, and does not run after its end.
    static std::unique_ptr<Trial> make(Cluster& cluster, const WorldSpec& world);
    virtual ~Trial() = default;

    // Whether all founders serve the keyspace. If they do not, it is ordered.
    virtual bool is_founded();
    void start() { tick(); }
    void stop() {
        is_stopped_ = true;
        heal();
    }
    // After everything has healed. Returns what did not come to its end, or an empty text.
    std::string finish();
    // Judges the trial's data in a restored moment, whose instant lies between the two times.
    virtual void inspect(const Restored&, Duration /*earliest*/, Duration /*latest*/) {}

    const std::vector<std::string>& breaches() const { return breaches_; }
    void add_stats(SeedStats& stats) const;

protected:
    static constexpr std::string_view kKeyspace = "dial";
    // The time of a reply that has not come, or has left open whether the write took effect.
    static constexpr Duration kNever = Duration::max();
    enum class Fate : uint8_t { Unknown, Done, Refused };
    using Answered = std::function<void(const execute::Outcome&, Fate)>;

    Trial(Cluster& cluster, WorldSpec world, Duration pace);

    // The order that creates the keyspace, without its name.
    virtual node::KeyspaceChange creation() const = 0;
    // Called at the pace, until the trial is stopped.
    virtual void step() = 0;
    // Ends the faults of the trial itself.
    virtual void heal() {}
    virtual std::string conclude() = 0;
    // True for an error that is a command's result, and no refusal.
    virtual bool is_result(std::string_view /*error*/) const { return false; }

    static kv::Command command(kv::Op op, std::string_view key, int64_t number = 0);
    static kv::Command call(std::string_view name, std::string_view key,
                            const std::vector<std::string>& words = {});
    // 0 for nil.
    static int64_t number_in(const kv::Reply& reply);
    static std::string time_text(Duration time);

    // The machines whose nodes serve.
    std::vector<uint32_t> running() const;
    // Requires: a machine is running.
    uint32_t any_running();
    // `answered` is not called if the process ends first.
    void ask(uint32_t machine, kv::Command command, std::optional<execute::Wish> wish,
             Answered answered);
    // Runs the world until all reads are answered, and repeats those that fail. Nothing: too late.
    std::optional<std::vector<kv::Reply>> read_all(const std::vector<kv::Command>& reads);
    // Through any node, and at most once a second.
    void order(node::KeyspaceChange change);
    // Runs the world until `missing` returns an empty text. Returns its last text.
    std::string within(Duration bound, const std::function<std::string()>& missing,
                       Duration pace = milliseconds(250));
    // Empty if the running nodes have answered all their commands.
    std::string unanswered() const;
    // As the machine knows it. Null if it does not.
    std::shared_ptr<const catalogue::Keyspace> keyspace_on(uint32_t machine) const;
    std::optional<ReplicaView> replica_on(uint32_t machine) const;
    const std::string& name_of(uint32_t machine) const;
    void breach(std::string text);
    void count(const char* site, uint64_t hits = 1) { sites_[site] += hits; }
    Duration now() const { return cluster_.now(); }

    Cluster& cluster_;
    const WorldSpec world_;
    Prng prng_;
    GroupId group_;  // of the keyspace

private:
    void tick();

    const Duration pace_;
    bool is_stopped_ = false;
    Duration next_order_{};
    // By machine and boot: the commands without a reply.
    std::map<std::pair<uint32_t, uint64_t>, uint64_t> open_;
    uint64_t asked_ = 0, done_ = 0, refused_ = 0;
    std::vector<std::string> breaches_;
    std::map<std::string_view, uint64_t> sites_;
};

}  // namespace asterias::sim
