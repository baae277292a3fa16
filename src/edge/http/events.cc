#include "edge/http/events.h"

namespace asterias::edge_http {

std::string event_text(std::string_view name, std::string_view data) {
    std::string text = "event: " + std::string(name) + "\ndata: ";
    for (const char c : data)
        c == '\n' || c == '\r' ? text += "\ndata: " : text += c;
    return text + "\n\n";
}

void Events::publish(std::string_view name, std::string_view data) {
    if (!viewers_.empty()) send_all(Bytes::copy(event_text(name, data)));
}

void Events::add(uint64_t viewer, std::function<void(const Bytes&)> send) {
    const auto& added = viewers_[viewer] = std::move(send);
    if (source_) {
        const auto relay = [&shard = shard_, here = shard_.id(), self = self_,
                            viewer](const Bytes& text) {
            shard.submit(here, [self, viewer, text] {
                if (!*self) return;
                const auto found = (*self)->viewers_.find(viewer);
                if (found != (*self)->viewers_.end()) found->second(text);
            });
        };
        return shard_.submit(ShardId(0), [source = source_, id = id_at_source(viewer), relay] {
            if (*source) (*source)->add(id, relay);
        });
    }
    added(Bytes::copy("retry: 1000\n\n" + (greet_ ? greet_() : "")));
    if (!heartbeat_.running()) beat_later();
}

void Events::remove(uint64_t viewer) {
    if (viewers_.erase(viewer) == 0 || !source_) return;
    shard_.submit(ShardId(0), [source = source_, id = id_at_source(viewer)] {
        if (*source) (*source)->remove(id);
    });
}

void Events::send_all(const Bytes& text) {
    for (const auto& [viewer, send] : viewers_)
        send(text);
}

// Proxies close a stream that is silent.
void Events::beat_later() {
    heartbeat_.start(seconds(15), [this] {
        send_all(Bytes::literal(":\n\n"));
        if (!viewers_.empty()) beat_later();
    });
}

}  // namespace asterias::edge_http
