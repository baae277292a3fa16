// sim/world/talkers/keeper.h: a client of the ZooKeeper port (`world keepers=N`). It roams over the
// nodes with its session. It changes and watches the root, sends pipelines of numbered writes to a
// znode of its own, and competes for an ephemeral znode. It checks:
// 1. Its responses come in order, and its zxids never go back.
// 2. A watch fires before any response that shows the change, also after the session has moved.
// 3. A read sees every acknowledged write, and no write of an earlier connection lands later.
// 4. Two clients never hold the ephemeral znode while both trust their sessions.
#pragma once

#include <deque>

#include "proto/zookeeper/packets.h"
#include "sim/world/client.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

struct Zoo {
    Observations& seen;
    size_t keepers = 0, finished = 0;
    int32_t root_version = 0;  // the highest one that any client has seen
    int64_t holder = 0;        // the session that has the ephemeral znode, if it knows that
    Duration trusted_until{};
    uint64_t events = 0, moves = 0, holds = 0;
    std::string breach{};  // the first
};

class Keeper final : private Roamer {
public:
    // `zoo` outlives it.
    Keeper(port::Shard& shard, std::vector<port::Address> doors, Zoo& zoo, Prng prng);

private:
    struct Asked {
        zookeeper::Request request;
        Duration at;
        int32_t root_version;
    };

    void begin() override;
    void step() override;
    size_t read(const Bytes& available) override;
    void ask(zookeeper::Request request);
    void on_handshake(const zookeeper::Handshake& handshake);
    void on_response(zookeeper::Reader in);
    void on_root(const Asked& asked, zookeeper::Reader& in);
    void on_own(const zookeeper::Request& request, zookeeper::Reader& in);
    void on_lock(const Asked& asked, zookeeper::Code code);
    void require(bool holds, const char* what);

    Zoo& zoo_;
    zookeeper::Handshake session_;
    Bytes own_path_;
    std::deque<Asked> asked_;
    int32_t last_xid_ = 0;
    std::optional<int32_t> watched_;  // the version of the root at which its watch began
    std::optional<Bytes> own_data_;   // as this connection has last written or read it
    bool is_open_ = false, has_finished_ = false;
};

}  // namespace asterias::sim
