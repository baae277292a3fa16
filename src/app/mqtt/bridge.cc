// asterias mqtt bridge. The command line turns its options into lines of mosquitto.conf, so a node
// reads only that one form.
#include "app/mqtt/bridge.h"

#include <cstdio>
#include <cstdlib>
#include <ranges>
#include <unistd.h>

#include "app/admin/invocation.h"
#include "app/mqtt/rights.h"
#include "base/text.h"
#include "client/console/secret.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "edge/shared/users/sight.h"
#include "service/mqtt/operations.h"

namespace asterias::app {
namespace {

// The parameters that carry the content of files.
constexpr std::array<std::pair<const char*, std::string mqtt::BridgeFiles::*>, 3> kBridgeFiles{
    {{"ca_pem", &mqtt::BridgeFiles::authorities},
     {"cert_pem", &mqtt::BridgeFiles::certificate},
     {"key_pem", &mqtt::BridgeFiles::key}}};

// The options that are one setting each.
constexpr std::array<std::pair<const char*, const char*>, 6> kBridgeOptions{
    {{"client_id", "remote_clientid"},
     {"remote_user", "remote_username"},
     {"remote_tls", "bridge_tls_use_os_certs"},
     {"remote_ca", "bridge_cafile"},
     {"remote_cert", "bridge_certfile"},
     {"remote_key", "bridge_keyfile"}}};

// --- on a node -----------------------------------------------------------------------------------

AdminReply answer_bridge_list(const AdminTarget& target, const Arguments&) {
    auto all = co_await node::list_mqtt_bridges(target.access);
    if (all && !edge::may_read_all_channels(*target.viewer)) all->bridges.clear();
    co_return json_or_error(all);
}

Result<mqtt::BridgeChange> bridge_change_in(const Arguments& arguments) {
    using enum mqtt::BridgeChange::Kind;
    const std::string name = TRY(arguments.required("name"));
    if (arguments.op() == "bridge-remove") return mqtt::BridgeChange{Remove, {.name = name}};
    mqtt::Bridge bridge = TRY(mqtt::read_bridge(name, arguments.text("settings")));
    for (const auto& [parameter, member] : kBridgeFiles) {
        std::string& file = bridge.files.*member;
        if (file.empty()) continue;
        const std::string content = arguments.text(parameter);
        if (!content.contains("-----BEGIN ") || content.size() > mqtt::kBridgeFileBytesMax)
            return fail(Errc::InvalidArgument,
                        without_controls(file) + " (" + parameter +
                            ") must be PEM of at most 512 KiB (mqtt-bridge-file-bytes-max)");
        file = content;
    }
    return mqtt::BridgeChange{Add, std::move(bridge)};
}

AdminReply answer_bridge_change(const AdminTarget& target, const Arguments& arguments) {
    if (!may_use_all_topics(*target.viewer))
        co_return fail(Errc::Conflict,
                       "a bridge needs the rights +publish and +subscribe with all channels, "
                       "which the role admin has");
    auto change = CO_TRY(bridge_change_in(arguments));
    const auto changed = CO_TRY(co_await node::change_mqtt_bridge(target.access, change));
    co_return json::Object().add("changed", changed);
}

// --- in the command line -------------------------------------------------------------------------

Result<std::string> bridge_settings_of(const Arguments& arguments) {
    std::string lines;
    const auto add = [&lines](std::string_view key, std::string_view value) {
        lines.append(key).append(" ").append(value) += '\n';
    };
    const std::string topics = arguments.text("topics"), protocol = arguments.text("protocol");
    if (arguments.has("config")) {
        if (arguments.has("address") || !topics.empty())
            return fail(Errc::InvalidArgument, "give either --config, or an address and --topics");
        const std::string file = TRY(read_text_file(arguments.text("config")));
        lines = TRY(mqtt::bridge_section(file, arguments.text("name")));
    } else {
        std::string addresses = arguments.text("address");
        std::ranges::replace(addresses, ',', ' ');
        add("address", addresses);
    }
    if (!protocol.empty() || !arguments.has("config"))
        add("bridge_protocol_version", protocol == "3.1.1" ? "mqttv311" : "mqttv50");
    for (const auto topic : std::views::split(topics, ','))
        add("topic", std::string_view(topic));
    for (const auto& [option, key] : kBridgeOptions)
        if (arguments.has(option)) add(key, arguments.text(option));
    if (!arguments.has("remote_user")) return lines;
    // A password is never an option, because ps would show it.
    const char* variable =
        std::getenv("ASTERIAS_BRIDGE_PASSWORD");  // NOLINT(concurrency-mt-unsafe)
    const auto password = variable ? std::optional<std::string>(variable)
                                   : read_secret(STDIN_FILENO, "Password at the other broker");
    if (!password)
        return fail(Errc::InvalidArgument,
                    "give the password on standard input, or in ASTERIAS_BRIDGE_PASSWORD");
    if (password->contains('\n') || password->starts_with(' ') || password->ends_with(' '))
        return fail(Errc::InvalidArgument, "a password is one line without blanks at its ends");
    if (!password->empty()) add("remote_password", *password);
    return lines;
}

Result<> fill_bridge_request(Arguments& arguments) {
    const std::string settings = TRY(bridge_settings_of(arguments));
    const mqtt::Bridge bridge = TRY(mqtt::read_bridge(arguments.text("name"), settings));
    arguments.values["settings"] = settings;
    for (const auto& [parameter, member] : kBridgeFiles)
        if (const std::string& path = bridge.files.*member; !path.empty())
            arguments.values[parameter] =
                TRY(read_text_file(path, mqtt::kBridgeFileBytesMax, "mqtt-bridge-file-bytes-max"));
    return {};
}

int run_bridge_change(Invocation& call) {
    const bool adds = call.arguments.op() == "bridge-add";
    if (const auto filled = adds ? fill_bridge_request(call.arguments) : Result<>(); !filled)
        return call.caller.fail(kUsage, filled.error().context);
    const auto body = call.ask();
    if (!body) return body.error();
    if (!json::parse_or_null(*body).boolean("changed"))
        return call.caller.fail(kCheckFailed, "there is no such bridge");
    if (call.caller.json)
        std::fputs(body->c_str(), stdout);
    else
        std::puts(adds
                      ? "Stored the bridge. See whether it connects with asterias mqtt bridge list."
                      : "Removed the bridge and its waiting messages.");
    return kDone;
}

void print_bridges(const json::Value& reply, const Arguments&) {
    using std::to_string;
    std::vector<std::vector<std::string>> rows{
        {"bridge", "broker", "topics", "state", "waiting", "sent", "received", "dropped"}};
    std::string notes;
    for (const auto all = admin::from_json<admin::MqttBridges>(reply);
         const auto& one : all.bridges) {
        rows.push_back({shown(one.name), shown(join_text(one.addresses, ", ")),
                        shown(join_first(one.topics, 3)),
                        one.connected         ? "connected"
                        : one.trouble.empty() ? "starting"
                                              : "down",
                        to_string(one.waiting), to_string(one.sent), to_string(one.received),
                        to_string(one.dropped)});
        if (!one.trouble.empty())
            notes += without_controls(one.name + " is down: " + one.trouble) + "\n";
        if (one.recent_drop)
            notes += without_controls(one.name + " has dropped " + *one.recent_drop) + "\n";
    }
    std::fputs(rows.size() == 1 ? "There are no bridges.\n" : (table_text(rows) + notes).c_str(),
               stdout);
}

std::vector<Parameter> parameters_of_new_bridge(const Parameter& name) {
    const auto option = [](const char* word, const char* help) {
        return Parameter{.name = word, .help = help, .local = true};
    };
    const auto member = [](const char* word, const char* help) {
        return Parameter{.name = word, .help = help, .secret = true, .http_only = true};
    };
    return {
        name,
        {.name = "address",
         .help = "HOST:PORT of the other broker, or several that are tried in turn, separated by "
                 "commas",
         .position = "address",
         .local = true},
        option("topics",
               "Topics, separated by commas, each as PATTERN out|in|both QOS [LOCAL_PREFIX "
               "REMOTE_PREFIX]"),
        option("config", "Take the settings from the connection of this name in a mosquitto.conf"),
        {.name = "protocol",
         .help = "Version of MQTT; by default 5, or that of --config",
         .choices = {"5", "3.1.1"},
         .local = true},
        option("client_id", "Client ID at the other broker; by default, a new one"),
        option("remote_user",
               "User at the other broker; its password is read from ASTERIAS_BRIDGE_PASSWORD or "
               "from standard input"),
        {.name = "remote_tls",
         .type = Parameter::Type::Flag,
         .help = "Use TLS, and trust the certificate authorities of the system",
         .local = true},
        option("remote_ca", "Use TLS, and trust the certificate authorities in this PEM file"),
        option("remote_cert", "Client certificate for the other broker (PEM file)"),
        option("remote_key", "Private key of that certificate (PEM file, without passphrase)"),
        member("settings", "The lines of one connection of a mosquitto.conf"),
        member("ca_pem", "The content of bridge_cafile"),
        member("cert_pem", "The content of bridge_certfile"),
        member("key_pem", "The content of bridge_keyfile")};
}

}  // namespace

std::vector<Operation> mqtt_bridge_operations() {
    const Parameter name{
        .name = "name", .help = "Name of the bridge", .position = "name", .required = true};
    const OperationGroup group{"bridge", "Exchange messages with other MQTT brokers",
                               "Example: asterias mqtt bridge list"};
    return {{.name = "bridge-add",
             .group = group,
             .help = "Connect the cluster to another broker, or change a bridge's address or login",
             .footer = "Example: asterias mqtt bridge add old 10.0.0.9:1883 --topics '# both 2'",
             .changes = true,
             .parameters = parameters_of_new_bridge(name),
             .handler = answer_bridge_change,
             .run = run_bridge_change},
            {.name = "bridge-list",
             .group = group,
             .help = "List the bridges with their states",
             .footer = "Example: asterias mqtt bridge list --json",
             .handler = answer_bridge_list,
             .print = print_bridges},
            {.name = "bridge-remove",
             .group = group,
             .help = "Remove a bridge, with the messages that wait for it at both brokers",
             .footer = "Example: asterias mqtt bridge remove old",
             .changes = true,
             .parameters = {name},
             .handler = answer_bridge_change,
             .run = run_bridge_change}};
}

}  // namespace asterias::app
