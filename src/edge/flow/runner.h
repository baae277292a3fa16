// edge/flow/runner.h: runs tasks through the gateway, with the present rights of their owners.
// A transaction with a queue locks all queues until it commits. So a node runs one such transaction
// at a time, and puts the messages of one user that wait meanwhile into the same one.
// Threading: one shard.
#pragma once

#include <deque>

#include "edge/shared/gateway.h"
#include "facet/flow/tasks.h"

namespace asterias::edge_flow {

class Runner {
public:
    // Called once for each task, perhaps inside run(). `is_stored`: the store knows it already.
    using Ended = std::function<void(flow::Report report, bool is_stored)>;
    Runner(edge::Gateway& gateway, Ended ended) : gateway_(gateway), ended_(std::move(ended)) {}

    void run(const flow::Definition& definition, const flow::Task& task);
    // The memory of the commands that are not answered.
    size_t held_bytes() const { return held_bytes_; }

private:
    struct Job {
        flow::Claim claim;
        flow::Owner owner;
        std::vector<flow::Words> commands;
        size_t bytes = 0;
        bool may_share = false;  // its transaction
    };

    // Nothing if the user is gone or turned off.
    std::optional<edge::Call> call_of(std::span<const Job> jobs) const;
    void call_service(Job job, const flow::Task& task);
    void commit(std::vector<Job> jobs, bool has_queue);
    void on_committed(std::vector<Job> jobs, const kv::Reply& reply);
    void commit_next_with_queue();
    void end(const Job& job, flow::Report report, bool is_stored = false);

    edge::Gateway& gateway_;
    const Ended ended_;
    size_t held_bytes_ = 0;
    std::deque<Job> with_queue_;
    bool is_at_queues_ = false;
    edge::Anchor<Runner> anchor_{*this};
};

}  // namespace asterias::edge_flow
