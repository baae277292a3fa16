// Datagrams. Each may be lost, repeated or overtaken, and none crosses a link that is cut.
#include "runtime/sim/network.h"
#include "runtime/sim/world.h"

namespace asterias::sim {
namespace {

class SimDatagramSocket final : public port::Listener {
public:
    SimDatagramSocket(Network& network, uint64_t id, port::Address address)
        : network_(network), id_(id), address_(std::move(address)) {}
    ~SimDatagramSocket() override { network_.stop_serving(id_); }
    port::Address address() const override { return address_; }

private:
    Network& network_;
    const uint64_t id_;
    const port::Address address_;
};

}  // namespace

void send_datagram(port::Shard& from, const port::Address& to, std::string bytes,
                   std::function<void(std::string_view)> on_reply) {
    auto& shard = dynamic_cast<SimShard&>(from);
    shard.network().send_datagram(shard, to, std::move(bytes), std::move(on_reply));
}

Result<std::unique_ptr<port::Listener>> Network::serve_datagrams(SimShard& shard,
                                                                 const port::Address& address,
                                                                 size_t reply_bytes_max,
                                                                 port::DatagramHandler& handler) {
    if (find_host(shard, address.host) != &shard.node())
        return fail(Errc::InvalidArgument, address.describe() + " is not an address of this node");
    port::Address bound = address;
    if (bound.port == 0) bound.port = next_port_++;
    const uint64_t id = next_id_++;
    if (!shard.crashed())
        servers_.emplace(id, Serving{bound.port, &shard, reply_bytes_max, &handler});
    return std::make_unique<SimDatagramSocket>(*this, id, bound);
}

void Network::send_datagram(SimShard& from, const port::Address& to, std::string bytes,
                            std::function<void(std::string_view)> on_reply) {
    const Node* target = find_host(from, to.host);
    if (!target || from.crashed()) return;
    bytes.resize(std::min(bytes.size(), port::kDatagramBytesMax));
    launch({from.node().index, target->index, to.port, std::move(bytes), from.node().epoch,
            from.id(), std::move(on_reply)});
}

// The link loses and repeats datagrams as often as it loses segments.
void Network::launch(const Flying& datagram) {
    Link& way = link(datagram.from, datagram.to);
    if (way.cut || kernel_.chance_ppm(profile(way).loss_ppm)) return;
    for (int copies = 1 + kernel_.chance_ppm(profile(way).loss_ppm); copies > 0; --copies) {
        flying_.emplace(next_id_, datagram);
        kernel_.push(transit(way, datagram.bytes.size()), EventKind::Datagram, kNoNode, 0,
                     next_id_++);
    }
}

void Network::on_datagram(uint64_t id) {
    Flying datagram = std::move(flying_.extract(id).mapped());
    Node& target = node(datagram.to);
    if (link(datagram.from, datagram.to).cut || !target.up) return;
    kernel_.trace.add(datagram.bytes);
    if (datagram.port == 0) {
        if (target.epoch != datagram.client_epoch) return;
        return target.shards[datagram.client_shard.value]->post(
            [datagram] { datagram.on_reply(datagram.bytes); });
    }
    std::vector<uint64_t> candidates;
    for (const auto& [server, serving] : servers_)
        if (&serving.shard->node() == &target && serving.port == datagram.port)
            candidates.push_back(server);
    if (candidates.empty()) return;
    const uint64_t server = candidates[kernel_.prng.below(candidates.size())];
    servers_.at(server).shard->post(
        [this, server, datagram] { answer_datagram(server, datagram); });
}

void Network::answer_datagram(uint64_t server, Flying datagram) {
    const auto found = servers_.find(server);
    if (found == servers_.end()) return;
    const Serving serving = found->second;
    std::vector<uint8_t> room(serving.reply_bytes_max);
    port::Datagram one{datagram.bytes, room};
    serving.handler->on_datagrams({&one, 1});
    if (one.reply_bytes == 0 || serving.shard->crashed()) return;
    std::swap(datagram.from, datagram.to);
    datagram.port = 0;
    datagram.bytes.assign(reinterpret_cast<const char*>(room.data()), one.reply_bytes);
    launch(datagram);
}

}  // namespace asterias::sim
