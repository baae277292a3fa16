// QUEUE.TAKE with WAIT blocks until the store sends a notification about the queue.
#include "edge/shared/feature.h"

#include "edge/queue/host_deletion.h"
#include "facet/queue/requests.h"

namespace asterias::edge {
namespace {

class QueueFeature final : public Feature {
    void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
               Show show) override {
        if (spec.id == resp::CommandId::VhostDelete)
            return start_host_deletion(client, std::move(command), show);
        Feature::start(client, spec, std::move(command), show);
    }

    std::optional<Bell> bell_of(const kv::Command& command) const override {
        const auto wait_ms = queue::read_request(command)->wait_ms;
        if (!wait_ms) return std::nullopt;
        return Bell{queue::bell_of_queue(command.values[0].view()), *wait_ms};
    }
};

}  // namespace

std::unique_ptr<Feature> make_queue_feature(Gateway&) { return std::make_unique<QueueFeature>(); }

}  // namespace asterias::edge
