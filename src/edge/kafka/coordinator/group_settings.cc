#include "edge/kafka/coordinator/group_settings.h"

#include "base/ascii.h"
#include "edge/kafka/coordinator/asking.h"
#include "facet/consumer/epochs/calls.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {
namespace {

namespace epochs = consumer::epochs;

constexpr const char* kGroupSessionSetting = "consumer.session.timeout.ms";
constexpr const char* kGroupHeartbeatSetting = "consumer.heartbeat.interval.ms";

kafka::describe_configs::ShownSetting shown_group_setting(std::string name, int32_t given,
                                                          int32_t effective) {
    constexpr int8_t kDefaultSource = 5, kGroupSource = 8, kIntegerType = 3;
    return {.name = std::move(name),
            .value = std::to_string(effective),
            .is_default = given == 0,
            .source = given == 0 ? kDefaultSource : kGroupSource,
            .type = kIntegerType};
}

Fault edit_group_setting(const kafka::incremental_alter_configs::Edit& edit,
                         epochs::Configure& call) {
    constexpr int8_t kSetOperation = 0, kDeleteOperation = 1;
    if (edit.name != kGroupSessionSetting && edit.name != kGroupHeartbeatSetting)
        return {Code::InvalidConfig, std::string("the settings of a group are ") +
                                         kGroupSessionSetting + " and " + kGroupHeartbeatSetting};
    auto& setting = edit.name == kGroupSessionSetting ? call.session_ms : call.heartbeat_ms;
    setting = edit.operation == kSetOperation ? to_number<int32_t>(edit.value.value_or("")) : 0;
    if (edit.operation != kDeleteOperation && setting.value_or(0) <= 0)
        return {Code::InvalidConfig, edit.name + " can only be set to a positive number"};
    return {};
}

// These APIs have no coordinator, so their clients expect no code about one.
Fault fault_of_settings(Exchange& exchange, const kv::Reply& reply) {
    const Code code = coordinator_code(exchange, reply);
    return {code == Code::CoordinatorNotAvailable ? Code::RequestTimedOut : code,
            std::string(errors::sentence(reply.text.view()))};
}

}  // namespace

port::Task<Fault> show_group_settings(Exchange& exchange,
                                      kafka::describe_configs::Resource& resource) {
    if (!exchange.permits(Action::DescribeGroupSettings, resource.name))
        co_return Fault{Code::GroupAuthorizationFailed};
    const epochs::ReadSettings call{resource.name};
    const kv::Reply reply = co_await run_call(exchange, call);
    const auto stored = consumer::result_of<epochs::ReadSettings>(reply);
    if (!stored && !errors::is(reply, errors::NotFinalized))
        co_return fault_of_settings(exchange, reply);
    const epochs::Settings settings = stored.value_or(epochs::Settings());
    resource.settings = {shown_group_setting(kGroupHeartbeatSetting, settings.heartbeat_ms,
                                             settings.heartbeat_or_default()),
                         shown_group_setting(kGroupSessionSetting, settings.session_ms,
                                             settings.session_or_default())};
    co_return Fault{};
}

port::Task<Fault> change_group_settings(
    Exchange& exchange, const kafka::incremental_alter_configs::AskedResource& resource,
    bool only_validates) {
    if (!exchange.permits(Action::AlterGroupSettings, resource.name))
        co_return Fault{Code::GroupAuthorizationFailed};
    epochs::Configure call{.group = resource.name, .only_validates = only_validates};
    if (exchange.header.key == ApiKey::AlterConfigs) call.session_ms = call.heartbeat_ms = 0;
    for (const auto& edit : resource.edits)
        if (Fault fault = edit_group_setting(edit, call)) co_return fault;
    const kv::Reply reply = co_await run_call(exchange, call);
    const auto done = consumer::result_of<epochs::Configure>(reply);
    if (done) co_return Fault{};
    if (errors::is(reply, errors::NotFinalized))
        co_return Fault{Code::InvalidRequest,
                        "the settings of a group need asterias upgrade finalize"};
    Fault fault = fault_of_settings(exchange, reply);
    if (done.error() == consumer::Refusal::InvalidSession ||
        done.error() == consumer::Refusal::InvalidHeartbeat)
        fault.code = Code::InvalidConfig;
    co_return fault;
}

}  // namespace asterias::edge_kafka
