#include "edge/proxy/parts.h"

#include <algorithm>

namespace asterias::edge_proxy {

uint64_t Parts::random() {
    if (!prng) prng.emplace(shard.entropy().next());
    return prng->next();
}

bool Parts::has_no_copy() const {
    const names::View* view = gateway.about.names;
    return view && view->read([](const names::Copy& copy) {
        return copy.state == names::Copy::State::Missing;
    });
}

bool Parts::make_room() {
    while (descriptors() >= options.descriptors()) {
        if (pool.close_one()) continue;
        const auto idle =
            std::ranges::find_if(guests, [](auto& one) { return one.second->is_idle(); });
        if (idle == guests.end()) return false;
        guests.erase(idle);
    }
    return true;
}

void Parts::dismiss(uint64_t guest) {
    shard.post([weak = anchor.weak(), guest] {
        Parts* self = weak.get();
        if (!self) return;
        self->guests.erase(guest);
        if (self->guests.empty() && self->on_empty) self->on_empty();
    });
}

void Parts::plan_sweep() {
    if (sweeper.running()) return;
    sweeper.start(seconds(5), [this] {
        const bool has_links = pool.sweep(), has_refusals = limiter.sweep();
        if (targets.sweep(now()) || has_links || has_refusals) plan_sweep();
    });
}

std::string address_of(const port::PeerIdentity& peer) {
    const auto parsed = port::Address::parse(peer.address);
    return parsed ? parsed->host : peer.address;
}

}  // namespace asterias::edge_proxy
