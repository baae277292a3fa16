// asterias config set, unset and list: cluster-wide settings, and the nodes that do not use them.
#include <cstdio>
#include <set>

#include "app/admin/invocation.h"
#include "app/config/cluster.h"
#include "client/console/json_output.h"
#include "core/site/phase.h"
#include "core/users/section.h"
#include "facet/topic/calls.h"
#include "service/cluster/access.h"
#include "wire/admin/nodes.h"

namespace asterias::app {
namespace {

AdminReply list_settings(const AdminTarget& target, const Arguments& arguments) {
    node::ClusterAccess& access = target.access;
    if (const uint64_t wanted = arguments.number("generation").value_or(0))
        co_await access.pause(node::ClusterAccess::kAsk, wanted - 1);
    json::Object reply = to_json(admin::Settings{access.catalogue()->generation,
                                                 target.settings.cluster, target.settings.unused});
    // Kafka's clients store the settings of brokers with the list of topics.
    const kv::Command list = topic::command_of(topic::List{.count = 0});
    if (arguments.number("generation").value_or(0) || !access.group_of(list.facet) ||
        access.lacks_leader(list.facet))
        co_return reply;
    const Result<kv::Reply> answer = co_await access.ask_facet(list);
    std::set<std::string> names;
    if (const auto page = kv::answer_in<topic::Listing>(answer.value_or(kv::Reply())))
        for (const topic::Defaults::Given& broker : page->defaults.given)
            for (const topic::Setting& setting : broker.settings)
                names.insert(setting.name);
    if (!names.empty()) reply.add("kafka_settings", json::Array::of(names));
    co_return reply;
}

AdminReply change_setting(const AdminTarget& target, const Arguments& arguments) {
    const auto value =
        arguments.op() == "set" ? std::optional(arguments.text("value")) : std::nullopt;
    CO_TRY(co_await target.access.change_catalogue(
        [&](const catalogue::Catalogue& now) -> Result<catalogue::Catalogue> {
            TRY(site::expect_primary(now));
            return with_settings(now, TRY(config::changed(now.settings, arguments.text("name"),
                                                          value, users::has_stored_users(now))));
        }));
    co_return co_await list_settings(target, arguments);
}

struct SettingsReport {
    struct Unused {
        uint64_t node = 0;
        std::string name, why;
        JSON_FIELDS(node, name, why)
    };
    admin::Texts settings;
    std::vector<Unused> unused;
    JSON_FIELDS(settings, unused)
};

// Asks each live node for the settings that it does not use, as of catalogue `generation`.
std::vector<SettingsReport::Unused> unused_settings(Invocation& call, uint64_t generation) {
    std::vector<SettingsReport::Unused> all;
    const Arguments query{{{"generation", std::to_string(generation)}}};
    for (const auto& [node, reply] : call.ask_every_node(query)) {
        if (reply.empty()) all.push_back({node, "", "it could not be asked"});
        const auto settings = admin::from_text<admin::Settings>(reply);
        for (const auto& [name, why] : settings.unused)
            all.push_back({node, name, why});
    }
    return all;
}

int run_settings(Invocation& call) {
    auto& values = call.arguments.values;
    // Accepts NAME=VALUE as a single argument.
    if (const size_t at = values["name"].find('=');
        at != std::string::npos && values["value"].empty()) {
        values["value"] = values["name"].substr(at + 1);
        values["name"].resize(at);
    }
    const auto body = TRY_OR_EXIT(call.ask());
    const auto stored = admin::from_text<admin::Settings>(body);
    const SettingsReport report{stored.settings, unused_settings(call, stored.generation)};
    if (call.caller.json) {
        print_json(admin::to_json(report));
        return kDone;
    }
    for (const auto& [name, value] : report.settings)
        std::printf("%s = %s\n", name.c_str(), value.c_str());
    if (report.settings.empty()) std::puts("No settings are stored in the cluster.");
    for (const auto& [number, name, why] : report.unused)
        std::printf("node %s%s%s: %s\n", std::to_string(number).c_str(), name.empty() ? "" : ", ",
                    name.c_str(), why.c_str());
    return kDone;
}

}  // namespace

AdminCommand config_command() {
    const Parameter name{
        .name = "name", .help = "Name of the setting", .position = "name", .required = true};
    const Parameter value{.name = "value", .help = "Its value", .position = "value"};
    return {.name = "config",
            .help = "Show and change the settings for all nodes",
            .operations = {
                {.name = "set",
                 .help = "Store a setting for all nodes; a node's own flag, variable or file "
                         "overrides it",
                 .footer = "Example: asterias config set replace-after 30min",
                 .changes = true,
                 .parameters = {name, value},
                 .handler = change_setting,
                 .run = run_settings},
                {.name = "unset",
                 .help = "Remove a setting that is stored for all nodes",
                 .footer = "Example: asterias config unset replace-after",
                 .changes = true,
                 .parameters = {name},
                 .handler = change_setting,
                 .run = run_settings},
                {.name = "list",
                 .help = "List the settings for all nodes, and the nodes that do not use them",
                 .footer = "Example: asterias config list",
                 .handler = list_settings,
                 .run = run_settings}}};
}

}  // namespace asterias::app
