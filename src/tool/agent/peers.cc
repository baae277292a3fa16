// asterias peers: turns an operation into a command of the agent, and prints its reply.
#include <iostream>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "runtime/agent/shared_keys.h"
#include "tool/agent/options.h"

namespace asterias::agent {
namespace {

// An event or a walker keeps spreading after the reply, so its cost is read after this delay.
constexpr Duration kSettleTime = seconds(2);
constexpr size_t kInputBytesMost = 32 * 1024 * 1024;  // the agent enforces the real limit

using Rows = std::vector<std::vector<std::string>>;

std::string payload_of(const PeersOptions& options) {
    if (options.payload != "-") return options.payload;
    std::string all;
    for (char piece[4096]; std::cin && all.size() < kInputBytesMost;)
        all.append(piece, std::cin.read(piece, sizeof piece).gcount());
    return all;
}

std::vector<std::string> request_of(const PeersOptions& options) {
    const std::string& op = options.operation;
    const std::string conditions = join_text(options.words, ",");
    if (op == "list") return {op, conditions};
    if (op == "sample") return {op, std::to_string(options.count)};
    if (op == "sum" || op == "avg" || op == "max") return {"total", options.name};
    if (op == "event")
        return {op, options.by.empty() ? "tree" : options.by, options.name, payload_of(options)};
    if (op == "find" && options.by == "index") return {"find.index", conditions};
    if (op == "find")
        return {options.by == "walk" ? "find.walk" : "find.flood", conditions,
                std::to_string(options.ttl),
                std::to_string(static_cast<uint64_t>(options.wait_seconds * 1000))};
    std::vector<std::string> words{op};
    if (op == "send" && options.topic.empty())
        return {"queue.put", options.queue, payload_of(options)};
    if (op == "send") words = {"topic.append", options.topic, payload_of(options)};
    if (!options.key.empty()) words.insert(words.end(), {"KEY", options.key});
    words.insert(words.end(), options.words.begin(), options.words.end());
    return words;
}

std::string labels_text(const json::Value& labels, const char* between) {
    std::string text;
    for (size_t i = 0; i + 1 < labels.items.size(); i += 2)
        text +=
            (i ? between : "") + labels.items[i].text.str() + "=" + labels.items[i + 1].text.str();
    return text;
}

std::string members_text(const json::Value& reply) {
    Rows rows{{"name", "address", "state", "site", "tags"}};
    for (const json::Value& each : reply.array("members"))
        rows.push_back({each.string("name"), each.string("address"), each.string("state"),
                        each.string("site") + (each.boolean("super_peer") ? " (super peer)" : ""),
                        labels_text(each["tags"], ",")});
    return rows.size() > 1 ? app::table_text(rows) : "No member was found.\n";
}

std::string keys_text(const json::Value& reply) {
    Rows rows{{"key", "held by", "used by"}};
    const std::string of_all = " of " + reply.string("members");
    for (const json::Value& each : reply.array("keys"))
        rows.push_back({each.string("fingerprint"), each.string("held_by") + of_all,
                        each.string("used_by") + of_all});
    return rows.size() > 1 ? app::table_text(rows) : "The agents have no key.\n";
}

std::string spool_text(const json::Value& reply) {
    Rows rows{{"kind", "name", "waiting", "next", "trouble"}};
    for (const json::Value& each : reply.array("destinations"))
        rows.push_back({each.string("kind"), app::shown(each.string("name")),
                        each.string("waiting"), each.string("next"), each.string("trouble")});
    return rows.size() > 1 ? app::table_text(rows) : "No message waits.\n";
}

std::string reply_text(const PeersOptions& options, const json::Value& reply) {
    const std::string& op = options.operation;
    if (op == "event")
        return "The event is on its way to " + app::count_text(reply.number("members"), "member") +
               ".\n";
    if (op == "tag" || op == "set")
        return labels_text(reply[op == "tag" ? "tags" : "attributes"], "\n") + "\n";
    if (op == "keys") return keys_text(reply);
    if (op == "metrics") return reply.string("text");
    if (op == "send") return "The message is on the agent's disk.\n";
    if (op == "spool") return spool_text(reply);
    if (op == "skip") return "The message is now in " + reply.string("file") + ".\n";
    return reply.has("sum") ? reply.string(op) + "\n" : members_text(reply);
}

std::string cost_text(const json::Value& cost) {
    const uint64_t silent = cost.number("silent");
    return "Reached " + cost.string("reached") + " of " +
           app::count_text(cost.number("members"), "member") + " with " +
           app::count_text(cost.number("messages"), "message") + ", in at most " +
           app::count_text(cost.number("hops"), "hop") +
           (silent ? "; " + app::count_text(silent, "member") + " did not report" : "") + ".\n";
}

int print_new_key(bool as_json) {
    if (struct stat file{};
        ::fstat(STDOUT_FILENO, &file) == 0 && S_ISREG(file.st_mode) && file.st_size == 0)
        ::fchmod(STDOUT_FILENO, 0600);
    const std::string key = json::to_base64(runtime::SharedKeys::new_key());
    std::cout << (as_json ? json::Object().add("key", key).text() : key) << '\n';
    return app::kDone;
}

}  // namespace

int run_peers(const PeersOptions& options) {
    const app::Caller caller{"peers", "--data", options.access.json};
    if (options.operation == "new") return print_new_key(caller.json);
    if (options.operation == "send" && options.queue.empty() && options.topic.empty())
        return caller.fail(app::kUsage, "give --queue NAME or --topic NAME");
    const auto answer = app::ask_agent(options.access, caller, request_of(options));
    if (!answer) return answer.error();
    const json::Value& reply = answer->value;
    if (reply.kind == json::Value::Kind::Null && !caller.json)
        return caller.fail(app::kRefused, "the reply is too long for a table. Use --json");
    std::string document = answer->text;
    if (!caller.json) std::cout << reply_text(options, reply) << std::flush;
    if (const uint64_t missed = reply.number("unsearched"))
        caller.tell("the index lacks " + app::count_text(missed, "member") +
                    " so far. Ask again in a few seconds, or use --by flood");
    if (options.cost) {
        if (options.by != "index") std::this_thread::sleep_for(kSettleTime);
        const auto cost =
            app::ask_agent(options.access, caller, {"cost", reply.string("operation")});
        if (!cost) return cost.error();
        document.insert(document.size() - 1, "," + json::quoted("cost") + ":" + cost->text);
        if (!caller.json) std::cout << cost_text(cost->value);
    }
    if (caller.json) std::cout << document << '\n';
    return options.operation == "find" && reply.array("members").empty() ? app::kCheckFailed
                                                                         : app::kDone;
}

}  // namespace asterias::agent
