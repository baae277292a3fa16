// FLOW.WAIT and FLOW.RESULT block until the store sends a notification about their run. A run that
// is started outside of any trace begins one, so that its steps have a common parent.
#include "edge/shared/feature.h"

#include "edge/shared/gateway.h"
#include "facet/flow/requests.h"

namespace asterias::edge {
namespace {

void begin_trace(Tracer& tracer, kv::Command& command) {
    flow::Request request = flow::request_in(command);
    if (!request.trace.empty()) return;
    const Span span = tracer.begin(trace::Kind::Producer, std::nullopt);
    span.name("start", request.name);
    span.set("asterias.flow.name", request.name);
    request.trace = span.context().packed();
    command.values = flow::command_of(request).values;
}

class FlowFeature final : public Feature {
    void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
               Show show) override {
        if (client.gateway.tracer.is_on() &&
            (spec.id == resp::CommandId::FlowStart || spec.id == resp::CommandId::FlowCall))
            begin_trace(client.gateway.tracer, command);
        Feature::start(client, spec, std::move(command), show);
    }

    std::optional<NotificationKey> notification_key_of(const kv::Command& command) const override {
        const flow::Request request = flow::request_in(command);
        if (!request.wait_ms) return std::nullopt;
        return NotificationKey{flow::notification_key_of(request.name, request.id),
                               *request.wait_ms};
    }
};

}  // namespace

std::unique_ptr<Feature> make_flow_feature(Gateway&) { return std::make_unique<FlowFeature>(); }

}  // namespace asterias::edge
