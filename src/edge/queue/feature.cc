// The gateway's part of the commands on queues. They go to the group of their queue, and QUEUE.TAKE
// with WAIT blocks until that group sends a notification about the queue.
#include "edge/queue/groups/script_placer.h"
#include "edge/queue/groups/streams.h"
#include "edge/queue/host_deletion.h"
#include "edge/shared/gateway.h"
#include "facet/queue/requests.h"

namespace asterias::edge {
namespace {

class QueueFeature final : public Feature {
public:
    explicit QueueFeature(Gateway& gateway)
        : directory(gateway), streams_(gateway, *this, directory) {}

    edge_queue::Directory directory;

private:
    void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
               Show show) override {
        if (spec.id == resp::CommandId::VhostDelete)
            return start_host_deletion(client, std::move(command), show);
        Feature::start(client, spec, std::move(command), show);
    }

    std::optional<NotificationKey> notification_key_of(const kv::Command& command) const override {
        const auto wait_ms = queue::read_request(command)->wait_ms;
        if (!wait_ms) return std::nullopt;
        const Bytes& name = command.values[0];
        return NotificationKey{
            queue::notification_of_queue(name.view()), *wait_ms,
            queue::facet_of(directory.cached(name).value_or(queue::QueueLocation()).group)};
    }
    bool intercepts(const execute::Request& request) const override {
        return streams_.wants(request);
    }
    void intercept(execute::Request request, execute::Completion done) override {
        streams_.execute(std::move(request), std::move(done));
    }
    std::unique_ptr<execute::Placer> placer_for(Gateway& gateway, uint64_t,
                                                const kv::ClientRequest&) override {
        return edge_queue::make_script_placer(gateway);
    }

    edge_queue::Streams streams_;
};

}  // namespace

std::unique_ptr<Feature> make_queue_feature(Gateway& gateway) {
    return std::make_unique<QueueFeature>(gateway);
}

}  // namespace asterias::edge

namespace asterias::edge_queue {

Directory& directory_of(edge::Gateway& gateway) {
    edge::Feature& feature = gateway.feature(resp::CommandGroup::Queue, edge::make_queue_feature);
    return static_cast<edge::QueueFeature&>(feature).directory;
}

}  // namespace asterias::edge_queue
