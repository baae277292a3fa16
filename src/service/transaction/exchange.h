// service/transaction/exchange.h: sends steps of transactions to the leaders of groups, and awaits
// their answers. Threading: one shard.
#pragma once

#include <map>

#include "core/transaction/step.h"
#include "port/sync.h"
#include "service/router/router.h"

namespace asterias::txn {

struct Question {
    GroupId group;
    kv::Command command;
    // Of the client, if the command has to stay behind its earlier ones. Else it gets its own.
    std::optional<execute::StreamId> stream{};
};

class Exchange {
public:
    // Both outlive this.
    Exchange(port::Shard& shard, router::Router& router) : shard_(shard), router_(router) {}

    // All at once. The outcomes are in the same order. After close() they are UNKNOWN.
    port::Task<std::vector<execute::Outcome>> ask(std::vector<Question> questions,
                                                  Instant deadline);
    port::Task<execute::Outcome> ask(Question question, Instant deadline);
    // Sends a command to the group that the router chooses.
    port::Task<execute::Outcome> route(kv::Command command, Instant deadline);
    // Returns the outcome of what `start` begins at once, or UNKNOWN after close().
    using Start = std::move_only_function<void(execute::Completion)>;
    port::Task<execute::Outcome> wait_for(Start start);
    // Nobody waits for the answer.
    void tell(GroupId group, const Step& step);
    // `done` may be called after close().
    void tell(GroupId group, const Step& step, execute::Completion done);

    const router::Router& router() const { return router_; }
    void close();
    bool is_closed() const { return is_closed_; }
    Instant now() const { return shard_.clock().now(); }

    // Of a step that no client waits for.
    static constexpr Duration kStepTime = seconds(2);

private:
    struct Pending;
    execute::Request request_of(Question question, Instant deadline);
    void send(Question question, Instant deadline, execute::Completion done);

    port::Shard& shard_;
    router::Router& router_;
    std::map<uint64_t, std::shared_ptr<Pending>> pending_;
    uint64_t asked_ = 0, streams_ = 0;
    bool is_closed_ = false;
};

}  // namespace asterias::txn
