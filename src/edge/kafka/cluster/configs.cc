// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. A broker reports the settings of its
// node, which Kafka clients can read but not change.
#include "edge/kafka/cluster/listing.h"
#include "edge/kafka/coordinator/group_settings.h"
#include "edge/kafka/handlers.h"
#include "edge/kafka/limits.def"

namespace asterias::edge_kafka {
namespace {

constexpr int8_t kTopicResource = 2, kBrokerResource = 4;
constexpr int8_t kFromTopic = 1, kFromBroker = 4, kFromDefault = 5;
constexpr int8_t kSet = 0, kDelete = 1, kAppend = 2, kSubtract = 3;

using kafka::describe_configs::ShownSetting;
using kafka::incremental_alter_configs::AskedResource, kafka::incremental_alter_configs::Edit;

std::vector<ShownSetting> broker_settings(const Options& options) {
    const auto fixed = [](std::string name, std::string value) {
        return ShownSetting{std::move(name), std::move(value), true, false, kFromBroker};
    };
    return {fixed("auto.create.topics.enable", options.create_topics == "yes" ? "true" : "false"),
            fixed("num.partitions", std::to_string(options.default_partitions))};
}

// Fills in the settings of the resource. The references must outlive the task.
port::Task<Fault> look_at(Exchange& exchange, kafka::describe_configs::Resource& resource) {
    if (exchange.held_bytes() > kMetadataBytesMax)
        co_return Fault{Code::PolicyViolation,
                        "the response is too large (kafka-metadata-bytes-max); ask for less"};
    if (resource.type == kGroupResource) co_return co_await show_group_settings(exchange, resource);
    if (resource.type == kBrokerResource) {
        if (!exchange.permits(Action::DescribeClusterSettings))
            co_return Fault{Code::ClusterAuthorizationFailed};
        resource.settings = broker_settings(exchange.parts.options);
        co_return Fault{};
    }
    if (resource.type != kTopicResource)
        co_return Fault{Code::InvalidRequest, "only topics, groups and brokers have settings"};
    const std::string& name = resource.name;
    if (const auto valid = topic::check_name(name); !valid)
        co_return Fault{Code::InvalidTopic, valid.error().context};
    if (!exchange.permits(Action::DescribeTopicSettings, name))
        co_return Fault{Code::TopicAuthorizationFailed};
    const auto found = co_await ask_topics<edge::TopicPtr>(
        exchange.parts, [&](auto& topics, auto done) { topics.find(name, std::move(done)); });
    if (found) resource.settings = settings_of(**found);
    co_return fault_of(found, Code::InvalidTopic);
}

std::vector<std::string> items_in(std::string_view list) {
    std::vector<std::string> items(1);
    for (const char letter : list)
        if (letter == ',')
            items.emplace_back();
        else if (letter != ' ')
            items.back() += letter;
    std::erase(items, "");
    return items;
}

// Applies one edit. APPEND and SUBTRACT work only on cleanup.policy, the only list setting.
Result<> apply_edit(topic::Settings& settings, const Edit& edit) {
    const std::string_view name = edit.name;
    if (edit.operation == kDelete || !edit.value) return topic::unset(settings, name);
    if (edit.operation == kSet) return topic::set(settings, name, *edit.value);
    const bool appends = edit.operation == kAppend;
    if (name != "cleanup.policy" || (!appends && edit.operation != kSubtract))
        return fail(Errc::InvalidArgument, "only cleanup.policy takes APPEND and SUBTRACT");
    std::vector<std::string> items = items_in(topic::value_of(settings, name));
    for (const std::string& item : items_in(edit.value->substr(0, 256))) {
        std::erase(items, item);
        if (appends) items.push_back(item);
    }
    std::string list;
    for (const std::string& item : items)
        list += (list.empty() ? "" : ",") + item;
    return topic::set(settings, name, list);
}

// Applies the edits of one resource. The references must outlive the task.
port::Task<Fault> configure(Exchange& exchange, const AskedResource& resource,
                            edge::Topics::Mode mode) {
    if (resource.type == kGroupResource)
        co_return co_await change_group_settings(exchange, resource,
                                                 mode == edge::Topics::Mode::Trial);
    if (resource.type != kTopicResource)
        co_return Fault{
            Code::InvalidRequest,
            "only topics can be changed here; a node has its settings in asterias config"};
    if (Fault fault = check_change(exchange, Action::AlterTopicSettings, resource.name))
        co_return fault;
    const bool replaces = exchange.header.key == ApiKey::AlterConfigs;
    for (const Edit& one : resource.edits)
        if (!replaces && !one.value && one.operation != kDelete)
            co_return Fault{Code::InvalidRequest,
                            "only DELETE may have null as the value of a setting"};
    const auto edit = [replaces, edits = resource.edits](topic::Topic& topic) -> Result<> {
        if (replaces) topic.settings.clear();
        for (const Edit& one : edits)
            if (const auto done = apply_edit(topic.settings, one); !done)
                return fail(Errc::InvalidArgument, "ERR " + done.error().context);
        return {};
    };
    const auto changed = co_await change_topic(exchange, [&](auto& topics, auto done) {
        topics.alter(resource.name, edit, mode, std::move(done));
    });
    co_return fault_of(changed, Code::InvalidConfig);
}

// The exchange must outlive the task.
port::Task<std::vector<kafka::ResourceFault>> configure_all(
    Exchange& exchange, kafka::incremental_alter_configs::Request request) {
    std::vector<kafka::ResourceFault> all;
    for (const AskedResource& resource : request.resources) {
        const Fault fault = co_await configure(exchange, resource, mode_of(request.only_validates));
        all.push_back({fault.code, fault.message, resource.type, resource.name});
    }
    co_return all;
}

}  // namespace

std::vector<ShownSetting> settings_of(const topic::Topic& topic) {
    std::vector<ShownSetting> all;
    for (const topic::SettingRow& row : topic::setting_rows()) {
        const bool is_given = std::ranges::find(topic.settings, row.name, &topic::Setting::name) !=
                              topic.settings.end();
        all.push_back({.name = std::string(row.name),
                       .value = std::string(topic::value_of(topic.settings, row.name)),
                       .is_default = !is_given,
                       .source = is_given ? kFromTopic : kFromDefault});
    }
    return all;
}

port::Task<kafka::describe_configs::Response> serve_describe_configs(
    Exchange& exchange, kafka::describe_configs::Request request) {
    kafka::describe_configs::Response response;
    for (const auto& [type, name, asked] : request.resources) {
        kafka::describe_configs::Resource resource{.type = type, .name = name};
        Fault fault = co_await look_at(exchange, resource);
        resource.code = fault.code;
        resource.message = std::move(fault.message);
        std::erase_if(resource.settings, [&asked](const ShownSetting& one) {
            return asked && !asked->empty() && std::ranges::count(*asked, one.name) == 0;
        });
        if (!exchange.may_add(sizeof resource + resource.settings.size() * sizeof(ShownSetting)))
            break;
        response.resources.push_back(std::move(resource));
    }
    co_return response;
}

port::Task<kafka::alter_configs::Response> serve_alter_configs(
    Exchange& exchange, kafka::alter_configs::Request request) {
    kafka::incremental_alter_configs::Request same{.only_validates = request.only_validates};
    for (const auto& [type, name, settings] : request.resources) {
        AskedResource& resource = same.resources.emplace_back(type, name);
        for (const auto& setting : settings)
            resource.edits.push_back({setting.name, kSet, setting.value});
    }
    co_return kafka::alter_configs::Response{.resources =
                                                 co_await configure_all(exchange, std::move(same))};
}

port::Task<kafka::incremental_alter_configs::Response> serve_incremental_alter_configs(
    Exchange& exchange, kafka::incremental_alter_configs::Request request) {
    co_return kafka::incremental_alter_configs::Response{
        .resources = co_await configure_all(exchange, std::move(request))};
}

}  // namespace asterias::edge_kafka
