// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. A broker reports the settings of its
// node, which Kafka clients can read but not change.
#include "edge/kafka/handlers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/listing.h"

namespace asterias::edge_kafka {
namespace {

constexpr int8_t kTopicResource = 2, kBrokerResource = 4;
constexpr size_t kDescribedBytesMax = kMetadataBytesMax;

enum class Source : int8_t { Topic = 1, Broker = 4, Default = 5 };
enum class Operation : int8_t { Set, Delete, Append, Subtract };

struct Shown {
    std::string_view name;
    std::string value;
    Source source;
};

struct Edit {
    Bytes name;
    Operation operation;
    std::optional<Bytes> value;
};

struct Resource {
    int8_t type = 0;
    Bytes name{};
    std::vector<Bytes> asked{};  // the requested settings, or empty for all
    std::vector<Edit> edits{};
};

std::vector<Shown> settings_of(const topic::Topic& topic) {
    std::vector<Shown> all;
    for (const topic::SettingRow& row : topic::setting_rows()) {
        const bool is_given = std::ranges::find(topic.settings, row.name, &topic::Setting::name) !=
                              topic.settings.end();
        all.push_back({row.name, std::string(topic::value_of(topic.settings, row.name)),
                       is_given ? Source::Topic : Source::Default});
    }
    return all;
}

std::vector<Shown> settings_of(const Options& options) {
    return {{"auto.create.topics.enable", options.create_topics == "yes" ? "true" : "false",
             Source::Broker},
            {"num.partitions", std::to_string(options.default_partitions), Source::Broker}};
}

// Fills `shown` with the settings of the resource. The references must outlive the task.
port::Task<Fault> look_at(Exchange& exchange, const Resource& resource, std::vector<Shown>& shown) {
    if (exchange.out.size() > kDescribedBytesMax)
        co_return Fault{Code::PolicyViolation,
                        "the response is too large (kafka-metadata-bytes-max); ask for less"};
    if (resource.type == kBrokerResource) {
        shown = settings_of(exchange.parts.options);
        co_return Fault{};
    }
    if (resource.type != kTopicResource)
        co_return Fault{Code::InvalidRequest, "only topics and brokers have settings"};
    const std::string name = resource.name.str();
    if (const auto valid = topic::check_name(name); !valid)
        co_return Fault{Code::InvalidTopic, valid.error().context};
    if (!exchange.sees(name) && !exchange.permits(resp::CommandId::TopicInfo, users::kAny, name))
        co_return Fault{Code::TopicAuthorizationFailed};
    const auto found = co_await ask_topics<edge::TopicPtr>(
        exchange.parts, [&](auto& topics, auto done) { topics.find(name, std::move(done)); });
    if (found) shown = settings_of(**found);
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
    const std::string_view name = edit.name.view();
    if (edit.operation == Operation::Delete || !edit.value) return topic::unset(settings, name);
    if (edit.operation == Operation::Set) return topic::set(settings, name, edit.value->view());
    const bool appends = edit.operation == Operation::Append;
    if (name != "cleanup.policy" || (!appends && edit.operation != Operation::Subtract))
        return fail(Errc::InvalidArgument, "only cleanup.policy takes APPEND and SUBTRACT");
    std::vector<std::string> items = items_in(topic::value_of(settings, name));
    for (const std::string& item : items_in(edit.value->view().substr(0, 256))) {
        std::erase(items, item);
        if (appends) items.push_back(item);
    }
    std::string list;
    for (const std::string& item : items)
        list += (list.empty() ? "" : ",") + item;
    return topic::set(settings, name, list);
}

// Applies the edits of one resource. The references must outlive the task.
port::Task<Fault> configure(Exchange& exchange, const Resource& resource, edge::Topics::Mode mode) {
    if (resource.type != kTopicResource)
        co_return Fault{
            Code::InvalidRequest,
            "only topics can be changed here; a node has its settings in asterias config"};
    if (Fault fault = check_change(exchange, resp::CommandId::TopicAlter, resource.name))
        co_return fault;
    const bool replaces = exchange.header.key == ApiKey::AlterConfigs;
    for (const Edit& one : resource.edits)
        if (!replaces && !one.value && one.operation != Operation::Delete)
            co_return Fault{Code::InvalidRequest,
                            "only DELETE may have null as the value of a setting"};
    const auto edit = [replaces, edits = resource.edits](topic::Topic& topic) -> Result<> {
        if (replaces) topic.settings.clear();
        for (const Edit& one : edits)
            if (const auto done = apply_edit(topic.settings, one); !done)
                return fail(Errc::InvalidArgument, "ERR " + done.error().context);
        return {};
    };
    const auto changed =
        co_await ask_topics<edge::TopicPtr>(exchange.parts, [&](auto& topics, auto done) {
            topics.alter(resource.name.str(), edit, mode, std::move(done));
        });
    co_return fault_of(changed, Code::InvalidConfig);
}

}  // namespace

port::Task<> serve_describe_configs(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const std::vector<Resource> all = in.array(
        [&in] { return Resource{in.i8(), in.text(), in.array([&in] { return in.text(); })}; });
    if (!in.ok()) co_return;
    kafka::Writer& out = exchange.out.i32(0).count(all.size());
    for (const Resource& resource : all) {
        if (!exchange.may_hold(out.size())) co_return;
        std::vector<Shown> shown;
        const Fault fault = co_await look_at(exchange, resource, shown);
        std::erase_if(shown, [&asked = resource.asked](const Shown& one) {
            return !asked.empty() &&
                   std::ranges::find(asked, one.name, &Bytes::view) == asked.end();
        });
        out.fault(fault).i8(resource.type).text(resource.name).count(shown.size());
        for (const Shown& one : shown) {
            out.text(one.name).text(one.value).boolean(one.source == Source::Broker);
            if (exchange.version == 0)
                out.boolean(one.source == Source::Default).boolean(false);
            else
                out.i8(std::to_underlying(one.source)).boolean(false).count(0);
        }
    }
}

port::Task<> serve_alter_configs(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const bool is_incremental = exchange.header.key == ApiKey::IncrementalAlterConfigs;
    const auto read_edit = [&] {
        return Edit{in.text(), is_incremental ? static_cast<Operation>(in.i8()) : Operation::Set,
                    in.nullable_text()};
    };
    const std::vector<Resource> all =
        in.array([&] { return Resource{in.i8(), in.text(), {}, in.array(read_edit)}; });
    const auto mode = mode_of(in.boolean());
    if (!in.ok()) co_return;
    exchange.out.i32(0).count(all.size());
    for (const Resource& resource : all) {
        const Fault fault = co_await configure(exchange, resource, mode);
        exchange.out.fault(fault).i8(resource.type).text(resource.name);
    }
}

}  // namespace asterias::edge_kafka
