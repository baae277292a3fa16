// FLOW.WAIT and FLOW.RESULT block until the store sends a notification about their run.
#include "edge/shared/feature.h"

#include "facet/flow/requests.h"

namespace asterias::edge {
namespace {

class FlowFeature final : public Feature {
    std::optional<Bell> bell_of(const kv::Command& command) const override {
        const flow::Request request = flow::request_in(command);
        if (!request.wait_ms) return std::nullopt;
        return Bell{flow::bell_of(request.name, request.id), *request.wait_ms};
    }
};

}  // namespace

std::unique_ptr<Feature> make_flow_feature(Gateway&) { return std::make_unique<FlowFeature>(); }

}  // namespace asterias::edge
