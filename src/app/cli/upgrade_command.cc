// asterias upgrade: whether what a new version stores was released, and the order that releases it.
#include <charconv>
#include <cstdio>

#include "app/cli/commands.h"
#include "client/fields.h"
#include "client/operate.h"

namespace asterias::app {
namespace {

// Nodes of a cluster ask each other, 2 s each at most.
constexpr Duration kUpgradeAnswerTime = seconds(30);

// 0 if the field is absent.
int level_in(const std::string& json, const char* field) {
    const std::string text = json_field(json, field);
    int level = 0;
    std::from_chars(text.data(), text.data() + text.size(), level);
    return level;
}

int print(const std::string& json) {
    if (json_field(json, "finalized") == "true") {
        std::puts("All formats of this version are in use. An earlier version cannot be started.");
        return kDone;
    }
    std::puts("This cluster was upgraded. It stores only what the earlier version can read.");
    const size_t nodes = json.find("\"nodes\":[");
    bool ready = true;
    for (size_t at = json.find("{\"node\":", nodes); at != std::string::npos;
         at = json.find("{\"node\":", at + 1)) {
        const std::string one = json.substr(at, json.find('}', at) - at + 1);
        const std::string error = json_field(one, "error");
        const int ahead = level_in(one, "knows") - level_in(json, "newest");
        const bool knows = error.empty() && ahead >= 0;
        ready = ready && knows;
        std::printf("  node %s: %s\n", json_field(one, "node").c_str(),
                    ahead > 0        ? "runs a later version"
                    : knows          ? "runs this version"
                    : !error.empty() ? error.c_str()
                                     : "runs an earlier version");
    }
    std::puts(ready ? "If you do not want to go back, run: asterias upgrade finalize"
                    : "Start this version on all nodes, then run: asterias upgrade finalize");
    return kDone;
}

}  // namespace

int run_upgrade(const UpgradeOptions& options) {
    const Caller caller{"upgrade", "--node", options.json};
    const auto address = door_of(options.address, caller);
    if (!address) return address.error();
    const bool change = options.op == "finalize";
    const auto answer = http_ask(*address, change ? "POST" : "GET", "/v1/upgrade?op=" + options.op,
                                 kUpgradeAnswerTime);
    if (!answer) return unreachable(answer.error(), caller);
    if (answer->code != 200) return failed(*answer, caller);
    if (!options.json) return print(answer->body);
    std::fputs((answer->body + "\n").c_str(), stdout);
    return kDone;
}

}  // namespace asterias::app
