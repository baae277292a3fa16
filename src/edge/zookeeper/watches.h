// edge/zookeeper/watches.h: the watches of one connection. A watch begins at the zxid of its
// request, but later events may arrive before the answer. So the connection receives the events of
// a path from the moment at which it sends the request. Threading: one shard.
#pragma once

#include "edge/zookeeper/tail.h"

namespace asterias::edge_zookeeper {

struct WatchTotals {
    Gauge& count;
    size_t bytes = 0;
};

class Watches {
public:
    Watches(Tail& tail, WatchTotals& totals, Follower& follower, const zk::Attached& attached);
    Watches(const Watches&) = delete;
    ~Watches();

    size_t size() const { return paths_[0].size() + paths_[1].size(); }
    size_t bytes() const { return bytes_; }
    // As Tail::await(). A connection without watches need not wait.
    bool await(int64_t record) { return size() == 0 || tail_.await(record, id_); }

    // Call expect() when a request is sent, and settle() when it is answered or taken back.
    void expect(const zk::Request& request) { count_expected(request, 1); }
    void settle(const zk::Request& request) { count_expected(request, -1); }
    // Adds or removes the watches of the request, and returns the code for the client.
    zk::Code apply(const zk::Request& request, const zk::Answer& answer);
    // Returns whether a watch wants the event, and removes those that fire only once.
    bool fire(const zk::Event& event);

private:
    enum Kind : uint8_t { kNone = 0, kData = 1, kChildren = 2, kPersistent = 4, kRecursive = 8 };
    struct State {
        unsigned kinds = kNone;
        int expected = 0;
    };
    using Paths = std::map<std::string, State, std::less<>>;

    static Kind kind_of(const zk::Request& request);
    static Reach reach_of(unsigned kinds) {
        return kinds == kRecursive ? Reach::Subtree : Reach::Path;
    }
    Paths& paths(Reach reach) { return paths_[std::to_underlying(reach)]; }
    State& state_of(Reach reach, std::string_view path);
    void count_expected(const zk::Request& request, int change);
    // Returns the kinds that the path had before.
    unsigned remove(Reach reach, std::string_view path, unsigned kinds);
    void erase(Reach reach, Paths::iterator at);

    Tail& tail_;
    WatchTotals& totals_;
    const uint64_t id_;
    const std::string lease_;  // the path of the session's own events
    std::array<Paths, 2> paths_;
    size_t bytes_ = 0;
};

}  // namespace asterias::edge_zookeeper
