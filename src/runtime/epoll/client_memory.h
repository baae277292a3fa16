// runtime/epoll/client_memory.h: one budget for the requests and replies of all clients of a node,
// whatever their port and shard. Links between nodes are not counted, and never wait.
//
// 1. A connection is charged for its unsent output and its unconsumed input. The size of a reply
//    is unknown beforehand, so a connection is read only with a grant, which counts as 1 MiB,
//    or as the largest recent reply.
// 2. An established connection whose requests and replies are small needs no grant.
// 3. Without room, a connection waits for its grant, and its bytes stay in the kernel. New and
//    established connections each have a quarter of the budget, whatever the others hold.
// 4. While any connection waits, those that hold memory and make no progress are closed.
// 5. Replies may be larger than their grants. Only if the process then nears its limit are
//    connections closed at once, because many of them may share the bytes of one value.
// Threading: one object for each shard. They share their sums through the gauges of the node.
#pragma once

#include <array>
#include <list>
#include <optional>

#include "base/log.h"
#include "base/metrics.h"
#include "runtime/epoll/runtime.h"
#include "runtime/epoll/shard.h"
#include "runtime/epoll/system.h"

namespace asterias::runtime {

class Socket;

class ClientMemory {
public:
    using Sockets = std::list<Socket*>;
    // The part of one connection.
    struct Claim {
        ClientKind kind = ClientKind::Usual;
        uint8_t exchanges = 0;   // counted until it is established
        uint8_t pool = 0;        // 1 if it was established when it began to hold or to wait
        bool is_heavy = false;   // its last request or reply was large
        bool is_let_in = false;  // it has waited, and has not been read since
        size_t received = 0;     // since its output was last sent completely
        size_t sent = 0;         // since it last received
        size_t charged = 0;
        Instant progress;
        std::optional<Instant> granted;
        std::optional<Sockets::iterator> holding, waiting;
    };

    explicit ClientMemory(EpollShard& shard);
    ~ClientMemory();

    // If this returns false, the socket is called again when it has a grant.
    bool may_read(Socket& socket);
    void on_received(Socket& socket, size_t bytes);
    void on_sent(Socket& socket, size_t bytes);
    void count(Socket& socket);
    void forget(Socket& socket);
    void end_turn();

private:
    static size_t held_by(const Socket& socket);
    static size_t input_of(const Socket& socket);
    static bool waits_for_client(const Socket& socket);
    size_t used() const;
    bool has_room(size_t pool) const;
    void charge(Socket& socket, size_t bytes);
    void grant(Socket& socket);
    void stop_waiting(Socket& socket);
    void let_in(size_t pool);
    void look();
    void shed();
    void close(Socket& socket, const char* why);

    EpollShard& shard_;
    const RuntimeOptions& options_;
    const std::array<Gauge*, 2> pools_;
    Gauge& all_waiting_;
    Counter &waits_, &closed_;
    Sockets holding_;
    std::array<Sockets, 2> waiting_;
    std::array<Instant, 2> let_in_at_{};
    std::array<bool, 2> takes_newest_{};
    size_t own_bytes_ = 0;    // charged on this shard
    size_t reply_bytes_ = 0;  // the largest recent reply; fades with each grant
    bool has_grown_ = false;
    bool is_pressed_ = false;  // the process is near its limit, so the budget is halved
    port::TimerId timer_;
    LogGate gate_;
};

}  // namespace asterias::runtime
