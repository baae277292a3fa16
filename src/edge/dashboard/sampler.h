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

#include "edge/dashboard/sample.h"
#include "edge/http/events.h"
#include "port/net.h"
#include "port/scope.h"

namespace asterias::dashboard {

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
