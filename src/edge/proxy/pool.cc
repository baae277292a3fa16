#include "edge/proxy/pool.h"

#include <algorithm>

namespace asterias::edge_proxy {

Link::Link(Pool& pool, PoolAddress place, std::unique_ptr<port::Connection> own)
    : connection(std::move(own)), pool_(pool), place_(std::move(place)) {
    ++pool_.links_;
    connection->start(*this);
}

Link::~Link() { --pool_.links_; }

// An instance that sends anything on an idle connection has lost track of its responses.
port::Consumed Link::on_data(const Bytes& available) {
    if (user) return user->on_data(available);
    pool_.drop_idle(*this);
    return {available.size(), 0};
}

void Link::on_end_of_stream() { user ? user->on_end_of_stream() : pool_.drop_idle(*this); }

void Link::on_closed(const Error& why) { user ? user->on_closed(why) : pool_.drop_idle(*this); }

void Link::on_drained() {
    if (user) user->on_drained();
}

std::unique_ptr<Link> Pool::take(std::string_view host, uint16_t port, std::string_view trust,
                                 Duration age) {
    const auto at = idle_.find(ByPlace::Key(port, host, trust));
    if (at == idle_.end() || at->second.empty()) return nullptr;
    const Instant now = shard_.clock().now();
    std::unique_ptr<Link> link = std::move(at->second.back());
    at->second.pop_back();
    link->is_idle_ = false;
    if (now < link->idle_until_ && now - link->idle_since_ < age) return link;
    retire(std::move(link));
    return nullptr;
}

void Pool::give(std::unique_ptr<Link> link, Duration idle_time) {
    link->user = nullptr;
    link->is_reused = link->is_idle_ = true;
    link->idle_since_ = shard_.clock().now();
    link->idle_until_ = link->idle_since_ + idle_time;
    link->connection->pause_reading(false);
    idle_[link->place_].push_back(std::move(link));
}

void Pool::retire(std::unique_ptr<Link> link) {
    link->user = nullptr;
    link->is_idle_ = false;
    link->connection->pause_reading(true);
    if (retired_.empty())
        shard_.post([weak = anchor_.weak()] {
            if (weak.get()) weak.get()->retired_.clear();
        });
    retired_.push_back(std::move(link));
}

void Pool::drop(std::string_view host, uint16_t port, std::string_view trust) {
    const auto at = idle_.find(ByPlace::Key(port, host, trust));
    if (at == idle_.end()) return;
    for (auto& link : at->second)
        retire(std::move(link));
    idle_.erase(at);
}

void Pool::drop_idle(Link& link) {
    if (!link.is_idle_) return;
    auto& links = idle_[link.place_];
    const auto at = std::ranges::find(links, &link, &std::unique_ptr<Link>::get);
    retire(std::move(*at));
    links.erase(at);
}

bool Pool::close_one() {
    for (auto& [place, links] : idle_) {
        if (links.empty()) continue;
        links.pop_front();
        return true;
    }
    return false;
}

bool Pool::sweep() {
    const Instant now = shard_.clock().now();
    for (auto& [place, links] : idle_)
        std::erase_if(links, [now](const auto& link) { return link->idle_until_ <= now; });
    std::erase_if(idle_, [](const auto& one) { return one.second.empty(); });
    return !idle_.empty();
}

}  // namespace asterias::edge_proxy
