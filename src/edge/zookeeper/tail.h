// edge/zookeeper/tail.h: follows the tree's events for all connections of a shard.
// 1. It passes on each change record once and in order, from a notification or else from a read.
// 2. If a record is gone, it drops all followers. Their clients then reconnect, and ask what their
//    watches have missed, as they do after an election in ZooKeeper.
// Threading: one shard. A follower is not destroyed inside a callback.
#pragma once

#include "edge/zookeeper/backend.h"
#include "service/feed/channel.h"

namespace asterias::edge_zookeeper {

class Follower {
public:
    virtual void on_change(const zk::Event& event) = 0;
    virtual void on_reached() = 0;
    virtual void on_gap() = 0;

protected:
    ~Follower() = default;
};

// Whether a follower wants the events of one path, or of all paths within it.
enum class Reach : uint8_t { Path, Subtree };

class Tail final : private feed::Listener {
public:
    Tail(edge::Gateway& gateway, Backend& backend);

    // Returns the ID of the follower, which is not 0.
    uint64_t join(Follower& follower, const zk::Attached& attached);
    void leave(uint64_t id);
    // The text of the path must last until remove().
    void add(Reach reach, std::string_view path, uint64_t id) { index(reach).emplace(path, id); }
    void remove(Reach reach, std::string_view path, uint64_t id) { index(reach).erase({path, id}); }
    // Returns whether this record was passed on. If not, on_reached() follows when it is.
    bool await(int64_t record, uint64_t id);

private:
    using Index = std::set<std::pair<std::string_view, uint64_t>>;

    Index& index(Reach reach) { return indexes_[std::to_underlying(reach)]; }
    void on_event(KeyspaceId, const feed::Event& event) override;
    void on_open(KeyspaceId) override { read(); }
    void on_lost(KeyspaceId) override { read(); }
    void on_moved() override { read(); }
    void read();
    void take_changes(int64_t after, const kv::Reply& reply);
    bool take_record(const Bytes& encoded);
    void spread(const zk::Event& event);
    void drop_all();

    edge::Gateway& gateway_;
    Backend& backend_;
    std::map<uint64_t, Follower*> followers_;
    std::array<Index, 2> indexes_;
    std::set<std::pair<int64_t, uint64_t>> awaited_;  // records, and who waits for them
    uint64_t last_id_ = 0;
    int64_t passed_ = 0;  // the number of the last record
    bool is_reading_ = false, is_read_due_ = false;
    edge::Timer timer_;
    std::optional<feed::Subscription> subscription_;
};

}  // namespace asterias::edge_zookeeper
