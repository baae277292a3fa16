// service/cluster/health/assessor.h: collects the picture from which core/survival computes how
// many more failures the data survives. It asks the nodes anew for each question, and caches
// nothing. Threading: shard 0.
#pragma once

#include "core/survival/groups.h"
#include "core/survival/survival.h"
#include "service/cluster/access.h"

namespace asterias::node {

// The answer to the call `statement` (docs/internals/formats/identity.md).
struct Statement {
    ClusterId cluster;
    NodeId node;
    uint64_t up_ms = 0;
    bool is_writable = true;  // its data directory is there, and has just taken a synced write
    std::vector<NodeId> unreached{};  // the nodes to which it has no connection
    std::vector<survival::Replica> replicas{};
    bool operator==(const Statement&) const = default;
    WIRE_FIELDS(cluster, node, up_ms, is_writable, unreached, replicas)
};

class Assessor {
public:
    // Under load, a sound replica has what was logged this long ago, and an election has ended.
    static constexpr Duration kPatience = seconds(2);
    static constexpr Duration kShortPatience = milliseconds(300);

    // `access` outlives this object.
    explicit Assessor(ClusterAccess& access) : access_(access), started_(access.now()) {}

    using Statements = std::map<NodeId, Statement>;
    // For data that belongs to no Feature.
    using Source = std::function<Spreads(const Statements&)>;
    void add_source(Source source) { sources_.push_back(std::move(source)); }

    struct Question {
        std::string keyspace{};         // if not empty, all other data is left out
        std::set<NodeId> silent{};      // these nodes are not asked
        Duration patience = kPatience;  // with groups that elect a leader or are catching up
    };
    port::Task<survival::Picture> assess(Question question);

    // Requires: `disk` is empty unless the stop is of one node. Errors: NotFound (that disk).
    port::Task<Result<admin::StopVerdict>> may_stop(survival::Stop stop, std::string disk);
    // As survival::doubt_about().
    port::Task<std::string> doubt();
    // As survival::obstacle_to_removal().
    port::Task<std::string> obstacle_to_removal(GroupId group, NodeId node, bool is_replaced);

    // Handles the call `statement`.
    port::Task<Result<Bytes>> answer(Bytes payload);

private:
    class Inquiry;

    // The references outlive the tasks.
    port::Task<> inquire(Inquiry& inquiry, const Question& question, GroupId only);
    port::Task<survival::Picture> picture_of(Inquiry& inquiry, const Question& question);
    port::Task<std::optional<Statement>> ask(catalogue::Member member, GroupId only);

    port::Task<bool> is_writable();
    port::Task<> try_directory();

    ClusterAccess& access_;
    const Instant started_;
    std::optional<Instant> trying_since_;
    Instant next_try_;
    bool was_writable_ = true;
    std::vector<Source> sources_;
};

// Returns the findings about `picture` that `others` do not explain. They name no node.
std::vector<Finding> findings_of_survival(const survival::Picture& picture,
                                          const std::vector<Finding>& others);

}  // namespace asterias::node
