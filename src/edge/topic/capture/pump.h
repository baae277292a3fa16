// edge/topic/capture/pump.h: appends the events of one feed to one topic.
// 1. A record has the changed key as its key, so the changes of one key stay in order.
// 2. A flush or a gap has an empty key, and goes to every partition.
// 3. After any failure the pump reads the stored cursor again.
// Threading: one shard. It may be destroyed at any time before its gateway.
#pragma once

#include "edge/shared/api.h"
#include "edge/shared/gateway.h"
#include "edge/shared/retry.h"
#include "edge/topic/topics.h"
#include "facet/topic_commands/sources.h"
#include "wire/admin/findings.h"

namespace asterias::edge_capture {

class Pump {
public:
    Pump(edge::Gateway& gateway, topic::Topic topic);
    ~Pump();

    const topic::Topic& topic() const { return topic_; }
    void add_findings(std::vector<admin::Finding>& all) const;

private:
    using Records = std::map<int32_t, std::vector<records::Record>>;  // by partition
    struct Gap {
        std::string what;
        Instant since;
    };

    void start();
    void read();
    // Runs ASTERIAS.FEED as the topic's owner. `then` is never called inside this call.
    void ask_feed(const api::AsteriasFeed& command, std::function<void(const kv::Reply&)> then);
    void take_page(const kv::Reply& reply);
    void report_gap(const std::string& reason);
    // Adds a record, to every partition if there is no key. Returns the number of bytes added.
    size_t add(Records& to, const std::optional<Bytes>& key, const std::string& event) const;
    void append(const Records& all, const std::string& next, std::function<void()> on_stored = {});
    void pause(std::string_view error);

    edge::Gateway& gateway_;
    const topic::Topic topic_;
    std::string cursor_, last_error_;
    edge::FailureStreak trouble_;
    std::optional<Gap> gap_;
    edge::GiveUp give_up_;
    edge::Timer timer_;
    edge::Anchor<Pump> anchor_{*this};
};

}  // namespace asterias::edge_capture
