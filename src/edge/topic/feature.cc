// TOPIC.APPEND, TOPIC.COMMIT and TOPIC.IMPORT go to the store through TopicRoutes. The other
// commands TOPIC.* run in several steps.
#include "edge/shared/gateway.h"
#include "edge/topic/routes.h"
#include "edge/topic/steps.h"

namespace asterias::edge {
namespace {

struct TopicFeature final : Feature {
    explicit TopicFeature(Gateway& gateway) : topics(gateway), routes(gateway, topics) {}

    void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
               Show show) override;
    bool intercepts(const execute::Request& request) const override {
        return routes.takes(request);
    }
    void intercept(execute::Request request, execute::Completion done) override {
        routes.execute(std::move(request), std::move(done));
    }
    std::unique_ptr<execute::Placer> placer_for(Gateway& gateway, uint64_t client,
                                                const kv::ClientRequest& identity) override {
        return make_topic_placer(gateway, routes, client, identity);
    }

    Topics topics;
    TopicRoutes routes;
};

void TopicFeature::start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
                         Show show) {
    using enum resp::CommandId;
    if (spec.id == TopicAppend || spec.id == TopicCommit || spec.id == TopicImport)
        return client.send(std::move(command), show);
    const bool surveys = spec.id == TopicList || spec.id == TopicInfo || spec.id == TopicGroups;
    const bool is_numbered = !command.request.client.empty() || !client.may_wait;
    if (is_numbered && !surveys && spec.id != TopicRead)
        return client.refuse(
            "ERR of the commands on topics, only TOPIC.APPEND and TOPIC.COMMIT work with "
            "ASTERIAS.REQUEST or an Idempotency-Key");
    topic_commands::Request request = topic_commands::request_in(command);
    if (is_numbered) request.wait_ms.reset();
    const auto make = spec.id == TopicRead ? read_topic : surveys ? survey_topics : change_topic;
    client.begin(make(client, std::move(request), execute::bytes_of(command)), show);
}

}  // namespace

std::unique_ptr<Feature> make_topic_feature(Gateway& gateway) {
    return std::make_unique<TopicFeature>(gateway);
}

Topics& topics_of(Gateway& gateway) {
    Feature& feature = gateway.feature(resp::CommandGroup::Topic, make_topic_feature);
    return static_cast<TopicFeature&>(feature).topics;
}

}  // namespace asterias::edge
