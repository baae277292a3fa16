// asterias config set, unset and list: the settings for all nodes, and which nodes do not use them.
#include <cstdio>
#include <map>

#include "app/cli/cluster_commands.h"
#include "app/cli/commands.h"
#include "client/fields.h"
#include "client/operate.h"

namespace asterias::app {
namespace {

constexpr Duration kAnswerTime = seconds(20), kSoon = seconds(4);

struct Unused {
    std::string node, name, why;
};

// Asks every node that is up, and waits there for the catalogue of that generation.
std::vector<Unused> ask_nodes(const port::Address& first, const std::string& generation) {
    std::vector<Unused> all;
    const auto nodes = http_ask(first, "GET", "/v1/nodes", kSoon);
    for (const json::Value& node : items_in(parsed(nodes ? nodes->body : ""), "nodes")) {
        const auto at = port::Address::parse(text_in(node, "http"));
        if (!at) continue;
        const auto answer = http_ask(*at, "GET", "/v1/config?generation=" + generation, kSoon);
        if (!answer || answer->code != 200) {
            all.push_back({text_in(node, "node"), "", "it could not be asked"});
            continue;
        }
        const auto unused = items_in(parsed(answer->body), "unused");
        for (size_t i = 0; i + 1 < unused.size(); i += 2)
            all.push_back({text_in(node, "node"), unused[i].text.str(), unused[i + 1].text.str()});
    }
    return all;
}

}  // namespace

int run_cluster_config(const ClusterConfigOptions& options) {
    const Caller caller{"config", "--node", options.json};
    const auto address = door_of(options.address, caller);
    if (!address) return address.error();
    const auto answer =
        http_ask(*address, options.op == "list" ? "GET" : "POST",
                 "/v1/config?op=" + options.op + "&name=" + percent_encoded(options.name) +
                     "&value=" + percent_encoded(options.value),
                 kAnswerTime);
    if (!answer) return unreachable(answer.error(), caller);
    if (answer->code != 200) return failed(*answer, caller);
    const json::Value body = parsed(answer->body);
    std::string text, stored, notes;
    const auto settings = items_in(body, "settings");
    for (size_t i = 0; i + 1 < settings.size(); i += 2) {
        const std::string name = settings[i].text.str(), value = settings[i + 1].text.str();
        text += name + " = " + value + "\n";
        stored += (i ? "," : "") + json::quoted(name) + ":" + json::quoted(value);
    }
    if (settings.empty()) text = "No settings are stored in the cluster.\n";
    for (const auto& [node, name, why] : ask_nodes(*address, text_in(body, "generation"))) {
        text += "node " + node + (name.empty() ? "" : ", " + name) + ": " + why + "\n";
        notes += (notes.empty() ? "{\"node\":" : ",{\"node\":") + node +
                 ",\"name\":" + json::quoted(name) + ",\"why\":" + json::quoted(why) + "}";
    }
    if (options.json) text = "{\"settings\":{" + stored + "},\"unused\":[" + notes + "]}\n";
    std::fputs(text.c_str(), stdout);
    return kDone;
}

}  // namespace asterias::app
