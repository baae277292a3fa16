// edge/dashboard/sampler.h: the content of /v1/events.
//
// 1. The cluster is sampled once a second, however many viewers there are.
// 2. Two minutes after the last viewer left, a node stops asking the others. It then only reads
//    its own report, which keeps the timeline.
// 3. A node that does not answer delays a sample by a second at most.
//
// Threading: one shard.
#pragma once

#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "base/time.h"
#include "edge/dashboard/report.h"
#include "edge/http/events.h"
#include "port/net.h"
#include "port/scope.h"

namespace asterias::dashboard {

// The cluster at one moment, made of the reports of its nodes. Pure.

// The traffic between two consecutive reports of a node.
struct Traffic {
    double commands = 0, errors = 0;  // per second
    uint64_t gap_ms = 0;
    Buckets latency{}, sync{};
    ByProtocol<double> protocols{};  // connections, and the other figures per second
};

enum class Health : uint8_t {
    Up,      // the node sent a report
    Silent,  // the node sent no report, but a reporting node is connected to it
    Down,
};

struct Sample {
    struct Node {
        Member member;
        Health health = Health::Down;
        std::string http;
        std::vector<uint64_t> unreached;
        Traffic traffic;
        Machine machine;  // as the node has last reported it
    };
    struct Keyspace {
        Copy copy;  // the most up-to-date replica; its term is 0 if no replica reported
        double commands = 0;
    };
    struct SqlServer {
        uint64_t primary = 0;
        uint64_t last_primary = 0;  // also while the server has none
    };
    WallTime at;
    uint64_t generation = 0;  // of the catalogue that lists the nodes and keyspaces
    std::map<uint64_t, Node> nodes;
    std::map<std::string, Keyspace> keyspaces;
    std::set<std::string> features;  // that have a keyspace; those are not among `keyspaces`
    Traffic total;
    std::map<std::string, SqlServer> sql_servers;
    Reports reports;
};

// Computes rates relative to the sample `before`. The lists of nodes and keyspaces also come from
// `before` if its catalogue is newer than that of every report.
Sample next_sample(const Sample& before, Reports reports, WallTime at);

// Returns the quantile in microseconds, interpolated within a bucket, or 0 if there is no data.
uint64_t quantile(const Buckets& buckets, double q);

// What happened between two samples, in words for the timeline. Pure.
struct Change {
    std::string_view severity;  // good, note, warning, critical, or action
    std::string text;
    std::string sql_server{};  // apart from the text, because not every user may see the name
};

std::vector<Change> changes_between(const Sample& before, const Sample& now);

// The payload of the call `sample` if the node is to measure its gap.
inline constexpr std::string_view kWatched = "watched";

// Where a sampler runs: in a node, or in `asterias dev`.
class Source {
public:
    struct Plan {
        Reports known;                   // without asking
        std::vector<port::Address> ask;  // peer ports
    };
    virtual ~Source() = default;
    virtual uint64_t self() const = 0;  // 0 if it is no node
    virtual port::Task<Plan> plan(bool watched) = 0;
    virtual port::Task<Result<std::string>> why() = 0;
};

class Sampler {
public:
    // The references stay valid until close() has completed.
    Sampler(port::Shard& shard, Source& source, edge_http::Events& events);

    void note(const Change& change);
    const Sample& latest() const { return sample_; }
    port::Task<> close();

private:
    port::Task<> sample_loop();
    port::Task<> gather(port::Address peer, Reports* into);
    port::Task<> ask_why();
    void publish();
    std::string greet();
    bool watched() const { return shard_.clock().now() < watched_until_; }

    port::Shard& shard_;
    Source& source_;
    edge_http::Events& events_;
    Sample sample_;
    std::deque<std::string> points_, timeline_;  // JSON
    std::string sample_text_, findings_;         // as published; empty while not watched
    Instant watched_until_ = Instant::min();
    bool asking_why_ = false;
    port::Signal due_;
    port::Scope scope_;
};

}  // namespace asterias::dashboard
