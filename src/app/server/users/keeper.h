// app/server/users/keeper.h: carries the stored users between the catalogue and the guard. It makes
// the changes of administrators, and waits until the nodes that are up enforce them. While there
// are stored users, it looks each second for expired tokens, and for `asterias user reset`.
// Threading: shard 0, except for order().
#pragma once

#include <atomic>
#include <optional>

#include "app/server/users/guard.h"
#include "runtime/epoll/runtime.h"
#include "service/cluster/services.h"
#include "service/node/node.h"

namespace asterias::app {

class UserKeeper {
public:
    // The references outlive the keeper.
    struct Parts {
        runtime::Runtime& runtime;
        node::Node& node;
        Guard& guard;
        const config::Settings& settings;
        std::function<void()> review;  // submits Gateway::review_users() to every shard
        Log log;
    };
    struct Order {
        enum class What : uint8_t { Change, Load, Save } what;
        edge::Actor actor{};
        users::Change change{};
    };

    // Gives the guard the users that the node knows. Requires: the node has started.
    explicit UserKeeper(Parts parts);

    void on_catalogue();
    // On `from`, where `done` is called.
    void order(port::Shard& from, Order order, Guard::Changed done);
    // Requires: the node has given up its orders.
    port::Task<> close();

private:
    port::Shard& home() { return parts_.runtime.shard(ShardId(0)); }
    WallTime now() { return home().clock().wall(); }
    node::ClusterAccess& access() { return parts_.node.cluster().access(); }
    template <typename Work>
    port::Task<std::invoke_result_t<Work&>> off_loop(Work work);

    port::Task<> answer(ShardId asker, Order order, Guard::Changed done);
    port::Task<Result<size_t>> carry_out(Order order);
    port::Task<Result<size_t>> change(edge::Actor actor, users::Change wanted);
    port::Task<Result<size_t>> store(const users::Change& change);
    port::Task<Result<Bytes>> enforce(Bytes generation);
    port::Task<> watch();
    port::Task<> look_for_reset();

    const Parts parts_;
    Bytes section_;  // that the guard has
    size_t orders_ = 0;
    bool is_watching_ = false;
    std::atomic<bool> stops_ = false;
    std::optional<runtime::Workers> thread_;  // made when it is needed
    port::Scope scope_{home()};
};

}  // namespace asterias::app
