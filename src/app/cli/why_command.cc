// asterias why: the findings of all nodes.
#include <cstdio>

#include "app/cli/commands.h"
#include "client/console/text.h"
#include "client/fields.h"
#include "client/operate.h"

namespace asterias::app {

int run_why(const WhyOptions& options) {
    const Caller caller{"why", "--node", options.json};
    const auto address = door_of(options.address, caller);
    if (!address) return address.error();
    const auto asked = http_ask(
        *address, "GET", "/v1/why?keyspace=" + percent_encoded(options.keyspace), seconds(10));
    if (!asked) return unreachable(asked.error(), caller);
    if (asked->code != 200) return failed(*asked, caller);
    const std::string& answer = asked->body;
    const size_t findings = answer.find("\"findings\":");
    size_t at = answer.find("{\"node\":", findings);
    bool well = true;
    for (size_t each = at; each != std::string::npos; each = answer.find("{\"node\":", each + 1))
        well = well && json_field(answer, "severity", each) == "advice";
    if (options.json) {
        std::fputs(answer.c_str(), stdout);
        return well ? kDone : kCheckFailed;
    }
    if (well) {
        const std::string nodes = json_field(answer, "nodes");
        std::printf(
            "All is well: %s answer%s, and every one of %s groups has a leader and all its "
            "copies.\n",
            (nodes + (nodes == "1" ? " node" : " nodes")).c_str(), nodes == "1" ? "s" : "",
            json_field(answer, "groups").c_str());
    }
    for (; at != std::string::npos; at = answer.find("{\"node\":", at + 1)) {
        const std::string keyspace = json_field(answer, "keyspace", at);
        std::printf("%s: node %s%s%s: %s\n    next: %s\n",
                    json_field(answer, "severity", at).c_str(),
                    json_field(answer, "node", at).c_str(), keyspace.empty() ? "" : ", keyspace ",
                    keyspace.c_str(), json_field(answer, "what", at).c_str(),
                    json_field(answer, "next", at).c_str());
    }
    for (const json::Value& sentence : items_in(parsed(answer), "placement"))
        std::puts(sentence.text.str().c_str());
    return well ? kDone : kCheckFailed;
}

}  // namespace asterias::app
