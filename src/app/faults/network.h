// app/faults/network.h: a network whose links to other nodes are cut, delayed or throttled.
//
// 1. A connection that the node has opened obeys the plan of its address, in both directions.
//    Accepted connections are not touched, so a fault of a link is listed at both of its nodes.
// 2. A cut connection falls silent, as if its cable were pulled, and is closed when the cut ends.
//    A new connection over a cut link fails.
// 3. Opening a connection takes one round trip. The end of a stream arrives behind its data.
// 4. The bytes of a link without a fault are not copied.
//
// Threading: one shard, except for Wires.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "app/faults/line.h"
#include "app/faults/plan.h"
#include "port/net.h"
#include "port/shard.h"

namespace asterias::faults {

// The wires of a node, which its shards share.
class Wires {
public:
    struct Pair {
        Wire out, in;
    };
    Pair& to(const std::string& address);

private:
    std::mutex mutex_;
    std::map<std::string, Pair> pairs_;
};

class FaultyNet final : public port::Net {
public:
    // The references outlive this object, which outlives its connections.
    FaultyNet(port::Shard& shard, const Plan& plan, Wires& wires);
    ~FaultyNet() override;

    // Applies the changed plan to the open connections.
    void obey();

    Result<std::unique_ptr<port::Listener>> listen(const port::Address& address,
                                                   port::AcceptHandler accept) override {
        return shard_.net().listen(address, std::move(accept));
    }
    port::Task<Result<std::unique_ptr<port::Connection>>> connect(port::Address address,
                                                                  std::string expected,
                                                                  Duration timeout) override;
    port::Task<Result<std::vector<port::Address>>> look_up(port::Address address,
                                                           Duration timeout) override {
        return shard_.net().look_up(std::move(address), timeout);
    }
    port::Task<Result<std::unique_ptr<port::Connection>>> connect_plain(port::Address address,
                                                                        Duration timeout) override {
        return shard_.net().connect_plain(std::move(address), timeout);
    }
    port::Task<Result<std::unique_ptr<port::Connection>>> connect_tls(port::Address address,
                                                                      port::ServerTrust trust,
                                                                      Duration timeout) override {
        return shard_.net().connect_tls(std::move(address), std::move(trust), timeout);
    }
    Result<std::unique_ptr<port::Listener>> serve_datagrams(
        const port::Address& address, size_t reply_bytes_max,
        port::DatagramHandler& handler) override {
        return shard_.net().serve_datagrams(address, reply_bytes_max, handler);
    }

private:
    class Cable;
    class Plug;

    port::Shard& shard_;
    const Plan& plan_;
    Wires& wires_;
    std::map<uint64_t, std::unique_ptr<Cable>> cables_;
    uint64_t next_cable_ = 0;
};

}  // namespace asterias::faults
