// edge/sql/wal.h: gives the moments of the stream of changes the positions of PostgreSQL
// (docs/internals/formats/sql.md; the other side is python/asterias_sql/tail.py).
// 1. While the groups are paused, each primary reports its flushed WAL in a published message.
// 2. Afterwards, the primary stores the WAL that the files of the cluster lacked, and names those
//    files. They become the rest of the position. No WAL passes through a channel, because more
//    users may read channels than may read these files.
// Threading: shard 0.
#pragma once

#include <map>
#include <set>

#include "edge/shared/lifetime.h"
#include "facet/sql/servers.h"
#include "port/sync.h"
#include "proto/resp/request.h"
#include "service/pubsub/messages.h"
#include "service/stream/source.h"
#include "wire/json/json.h"

namespace asterias::edge {
class Gateway;
}
namespace asterias::names {
class View;
}

namespace asterias::edge_sql {

class Wal final : public stream::WalSource, private pubsub::Listener {
public:
    // They are called only while the node runs. `gateway` returns null while it starts or stops.
    struct Node {
        std::function<names::View&()> names;
        std::function<edge::Gateway*()> gateway;
    };
    Wal(port::Shard& shard, Node node) : shard_(shard), node_(std::move(node)) {}

    port::Task<std::vector<stream::WalPosition>> mark(Duration patience) override;
    port::Task<std::vector<stream::WalPosition>> complete(
        std::vector<stream::WalPosition> marked) override;
    port::Task<Result<>> close_servers(uint64_t attempt) override;
    port::Task<Result<>> open_servers() override;
    // Call it before the gateway is destroyed.
    void stop_listening();

private:
    // What a primary has sent about the latest mark.
    struct Marked {
        std::optional<json::Value> position, rest;
    };
    struct Closing {
        std::string id;
        std::optional<json::Value> answer;
    };

    void on_message(const pubsub::Message& message, const std::string* pattern) override;
    void listen(const std::string& channel);
    void unlisten(const std::string& channel);
    void publish(const std::string& channel, const std::string& text);
    std::string new_id();
    void forget_closings();
    void wake();
    // Returns false if the deadline comes first.
    port::Task<bool> until(std::function<bool()> holds, Instant deadline);
    // Runs the commands side by side. Errors: Unavailable, with the first error reply.
    port::Task<Result<std::vector<Bytes>>> run(std::vector<resp::Request> commands,
                                               Instant deadline);
    port::Task<Result<Bytes>> fetch_rest(stream::WalPosition position, size_t bytes_max,
                                         Instant deadline);
    port::Task<Result<std::vector<sql::Server>>> fresh_servers();
    // With 0, it opens the server.
    port::Task<Result<>> set_closed(sql::Server server, uint64_t value);
    port::Task<Result<>> close(sql::Server server);

    port::Shard& shard_;
    const Node node_;
    uint64_t listener_ = 0, count_ = 0, attempt_ = 0;
    std::set<std::string> channels_;
    std::string mark_id_;
    std::map<std::string, Marked> marked_;    // by channel
    std::map<std::string, Closing> closing_;  // by server
    std::vector<port::Signal*> waiters_;
    edge::Anchor<Wal> anchor_{*this};
};

}  // namespace asterias::edge_sql
