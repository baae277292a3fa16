// edge/http/events.h: the stream of server-sent events of a door. An event is encoded once for all
// viewers. A viewer that does not read is disconnected, and nothing is kept for one that returns.
// Reference: HTML Living Standard, 9.2. Threading: one shard.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/bytes.h"
#include "edge/shared/lifetime.h"

namespace asterias::edge_http {

// One event as it is sent. `data` may have any number of lines.
std::string event_text(std::string_view name, std::string_view data);

class Events {
public:
    // Null once those events are gone. Other shards only carry it.
    using Handle = std::shared_ptr<Events*>;

    explicit Events(port::Shard& shard) : shard_(shard), heartbeat_(shard) {}
    ~Events() { *self_ = nullptr; }

    Handle handle() const { return self_; }
    // Later viewers become viewers of `source`, which is on the first shard.
    void follow(Handle source) { source_ = std::move(source); }

    void publish(std::string_view name, std::string_view data);
    size_t viewers() const { return viewers_.size(); }
    // `greet` returns the events that a new viewer receives first. viewers() counts it by then.
    void on_viewer(std::function<std::string()> greet) { greet_ = std::move(greet); }

    // For sessions. `send` must not call these two.
    void add(uint64_t viewer, std::function<void(const Bytes&)> send);
    void remove(uint64_t viewer);

private:
    void send_all(const Bytes& text);
    void beat_later();
    uint64_t id_at_source(uint64_t viewer) const {
        return uint64_t{shard_.id().value} << 56 | viewer;
    }

    port::Shard& shard_;
    const Handle self_ = std::make_shared<Events*>(this);
    Handle source_;
    std::map<uint64_t, std::function<void(const Bytes&)>> viewers_;
    std::function<std::string()> greet_;
    edge::Timer heartbeat_;
};

}  // namespace asterias::edge_http
