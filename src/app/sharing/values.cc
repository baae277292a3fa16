// asterias peers put and get.
#include <cmath>
#include <cstdio>

#include "app/sharing/commands.h"
#include "client/console/text.h"
#include "client/console/version.h"

namespace asterias::app {
namespace {

void tell_lookup_cost(const ValueOptions& options, const json::Value& reply) {
    if (!options.shows_cost || options.agent.json) return;
    std::fflush(stdout);
    std::fprintf(stderr, "Cost: %s, %s.\n", count_text(reply.number("messages"), "message").c_str(),
                 count_text(reply.number("hops"), "hop").c_str());
}

}  // namespace

int run_peers_put(const ValueOptions& options) {
    const Caller caller{"peers put", "--data", options.agent.json};
    const std::string life = std::to_string(std::llround(options.ttl_s * 1000));
    const auto answer = ask_agent(options.agent, caller, {"put", options.key, options.value, life});
    if (!answer) return answer.error();
    if (options.agent.json)
        std::puts(answer->text.c_str());
    else
        std::printf("%s on %s.\n", life == "0" ? "Deleted" : "Stored",
                    count_text(answer->value.number("copies"), "agent").c_str());
    tell_lookup_cost(options, answer->value);
    return kDone;
}

int run_peers_get(const ValueOptions& options) {
    const Caller caller{"peers get", "--data", options.agent.json};
    const auto answer = ask_agent(options.agent, caller, {"get", options.key});
    if (!answer) return answer.error();
    const json::Value& value = answer->value["value"];
    const bool is_found = value.kind != json::Value::Kind::Null;
    const std::string bytes = value.has("base64")
                                  ? json::from_base64(value.string("base64")).value_or("")
                                  : value.text.str();
    if (options.agent.json)
        std::puts(answer->text.c_str());
    else if (!is_found)
        caller.tell("the key " + shown(options.key) + " has no value");
    else if (options.raw)
        std::fwrite(bytes.data(), 1, bytes.size(), stdout);
    else
        std::puts(shown(bytes).c_str());
    tell_lookup_cost(options, answer->value);
    return is_found ? kDone : kCheckFailed;
}

}  // namespace asterias::app
