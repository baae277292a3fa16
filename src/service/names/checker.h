// service/names/checker.h: runs the health checks while this node leads @names.
// 1. The node that can record a result is the one that checks, so no instance is left without one.
// 2. A new leader begins with all checks at once.
// 3. A check that agrees with the stored health writes nothing.
// 4. Instances that are failing take at most half of the checks that run at a time, so their
//    timeouts do not delay the notice that another one has failed.
// Threading: shard 0.
#pragma once

#include "facet/health/probe.h"
#include "port/shard.h"
#include "port/task.h"
#include "service/names/parts.h"
#include "service/names/view.h"

namespace asterias::names {

// One health check. Each connection, also one for a host name or a redirect, goes to a numeric
// address that check-networks allows. Threading: shard 0.

inline constexpr std::string_view kNotAllowed = "check-networks does not allow this address";

// `preamble` begins each connection to the asked host and port.
// Errors: Limit (this node cannot ask), Closed.
// The references outlive the task, which ends within a few seconds once `stops` is true.
port::Task<Result<health::Verdict>> probe(port::Shard& shard, health::Probe asked,
                                          std::string preamble, const SharedCopy& copy,
                                          const bool& stops);

class Checker {
public:
    Checker(const NamesParts& parts, const SharedCopy& copy);

    // The copy is current, and this node leads in that term.
    void lead(GroupId group, Term term);
    // It is not known who leads. The schedule is kept for the same term.
    void pause();
    void resign();
    // Copy::is_paused has changed. No check starts while it is set.
    void follow_pause() { wake_at(now()); }
    void take(const Directory::Change& change);
    void close();

    bool leads() const { return is_active_; }
    // How long the most overdue check of a passing instance has waited.
    Duration delay() const;

private:
    struct Planned {
        Instant due{};
        uint32_t failures = 0, successes = 0;
        bool is_failing = false;  // it chooses the queue
        bool is_running = false;
    };
    // The IDs of an instance and of its check. The second is empty for Instance::check.
    using Key = std::pair<std::string, std::string>;
    using Queue = std::set<std::pair<Instant, Key>>;

    void tick();
    void wake_at(Instant when);
    void enrol_some();
    // Requires: the copy has that check.
    void plan(const Key& key, Instant due);
    // Forgets the counts, and plans the check at once if it still exists.
    void begin_again(const Key& key);
    std::optional<health::Probe> probe_for(const Key& key) const;
    bool may_start(bool is_failing) const;
    port::Task<> run(Key key, health::Probe asked, bool is_failing);
    void conclude(const Key& key, const health::Probe& asked,
                  const Result<health::Verdict>& verdict, Instant began);
    void report(const Key& key, kv::Command command);
    Instant now() const { return parts_.shard.clock().now(); }

    const NamesParts& parts_;
    const SharedCopy& copy_;
    GroupId group_;
    Term term_;  // 0 while another node leads
    bool is_active_ = false, is_closed_ = false;
    std::optional<std::string> enrolled_;  // the last ID, while a new leader plans its checks
    std::map<Key, Planned> planned_;
    std::array<Queue, 2> queues_;  // by Planned::is_failing
    std::array<size_t, 2> running_{};
    Alarm alarm_;
    Instant alarm_at_{};
    Counter &checks_, &failures_, &changes_;
};

}  // namespace asterias::names
