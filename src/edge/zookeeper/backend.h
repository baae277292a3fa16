// edge/zookeeper/backend.h: sends the commands of a door to the leader. The requests of all
// connections that are ready in one turn share a command. Threading: one shard.
#pragma once

#include <deque>

#include "edge/shared/lifetime.h"
#include "facet/zookeeper/calls.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_zookeeper {

namespace zk = zookeeper;

// For each submit(), it receives one call, and never inside submit().
class Sender {
public:
    virtual void on_served(zk::Served served, int64_t logged) = 0;
    virtual void on_failed(const kv::Reply& error) = 0;

protected:
    ~Sender() = default;
};

class Backend {
public:
    explicit Backend(edge::Gateway& gateway) : gateway_(gateway) {}

    // `done` is called later, unless the backend is destroyed first.
    void run(kv::Command command, std::move_only_function<void(const kv::Reply&)> done);

    struct Submission {
        edge::Weak<Sender> sender;
        zk::Part part;
        size_t bytes = 0;
        bool writes = false;
    };
    void submit(Submission submission);

private:
    struct Flight {
        zk::Call call;
        zk::Batch batch{};
        std::vector<edge::Weak<Sender>> senders{};
        size_t bytes = 0;
    };
    // Reads have a lane of their own, so that their replies are not written to the log.
    struct Lane {
        zk::Call call;
        std::deque<Submission> waiting{};
        size_t flights = 0;
    };

    void send_soon();
    void send_waiting(Lane& lane);
    void send(Lane& lane, Flight flight);
    void hand_out(Lane& lane, Flight flight, const kv::Reply& reply);

    edge::Gateway& gateway_;
    Lane reads_{zk::Call::Read}, writes_{zk::Call::Write};
    bool is_due_ = false;
    edge::Anchor<Backend> anchor_{*this};
};

}  // namespace asterias::edge_zookeeper
