// Formats jobs, their copies and cron entries as readable text.
#include "client/console/text.h"

#include "facet/job/schedule.h"
#include "tool/job/commands.h"

namespace asterias::app {
namespace {

using Rows = std::vector<std::vector<std::string>>;

constexpr size_t kCommandColumns = 60;

std::string or_dash(const std::string& text) { return text.empty() ? "-" : shown(text); }

std::string end_text(const json::Value& ended) {
    const std::string code = ended.string("exit_code"), reason = ended.string("reason");
    if (code.empty()) return or_dash(reason);
    return "exit code " + code + (reason.empty() ? "" : ": " + shown(reason));
}

std::string misses_text(const json::Value& entry) {
    std::string text;
    for (const json::Value& miss : entry["cron"].array("misses"))
        text += entry.string("name") + " has missed " + count_text(miss.number("count"), "tick") +
                (miss.number("count") > 1 ? " from " : " at ") + utc_text(miss.number("first_ms")) +
                ": " + shown(miss.string("reason")) + "\n";
    return text;
}

std::string trouble_text(const json::Value& program) {
    const std::string trouble = program.string("trouble"), reason = program.string("reason");
    if (trouble.empty() && (reason.empty() || program.string("state") == "ended")) return {};
    return program.string("name") + " " + shown(trouble.empty() ? "waits: " + reason : trouble) +
           "\n";
}

std::vector<std::string> program_row(const json::Value& program) {
    size_t placed = 0;
    uint64_t restarts = 0;
    std::string nodes;
    for (const json::Value& copy : program.array("copies")) {
        restarts += copy.number("restarts");
        if (copy.string("state") == "waiting" || copy.string("state") == "ended") continue;
        nodes += (placed++ == 0 ? "" : ",") + copy.string("node");
    }
    const size_t wanted = program["cron"].has("schedule") ? 1 : program.array("copies").size();
    const std::string code = program.string("exit_code");
    return {program.string("name"),
            program.string("state") + (code.empty() ? "" : " (" + code + ")"),
            std::to_string(placed) + "/" + std::to_string(wanted),
            cut(or_dash(nodes), 20),
            std::to_string(restarts),
            cut(shown(program.string("command")), kCommandColumns)};
}

}  // namespace

std::string programs_text(const json::Value& list) {
    Rows programs{{"name", "state", "copies", "nodes", "restarts", "command"}};
    std::string troubles;
    for (const json::Value& program : list.array("programs")) {
        programs.push_back(program_row(program));
        troubles += trouble_text(program);
    }
    Rows nodes{{"node", "state", "copies", "memory"}};
    for (const json::Value& node : list.array("nodes"))
        nodes.push_back({node.string("node"), node.string("state"),
                         node.string("copies") + " of " + node.string("copies_max"),
                         size_text(node.number("used_bytes")) + " of " +
                             size_text(node.number("memory_bytes"))});
    return (programs.size() > 1 ? table_text(programs) + troubles : "No job is running.\n") +
           (nodes.size() > 1 ? "\n" + table_text(nodes) : "");
}

std::string program_text(const json::Value& program) {
    std::string text = program.string("name") + " (" + program.string("state") + ") with " +
                       size_text(program.number("memory_bytes")) +
                       " for each copy: " + shown(program.string("command")) + "\n";
    if (program.boolean("refused"))
        text += "It cannot run: " + shown(program.string("reason")) + "\n";
    Rows copies{{"copy", "state", "node", "address", "since", "restarts", "last end"}};
    for (const json::Value& copy : program.array("copies")) {
        const auto ports = copy.array("ports");
        copies.push_back(
            {copy.string("copy"), copy.string("state"), or_dash(copy.string("node")),
             ports.empty() ? "-" : shown(copy.string("host")) + ":" + ports[0].text.str(),
             utc_text(copy.number("since_ms")), copy.string("restarts"), end_text(copy)});
    }
    if (copies.size() > 1) text += table_text(copies);
    return text + trouble_text(program) + misses_text(program);
}

std::string cron_entries_text(const std::vector<json::Value>& entries) {
    if (entries.empty()) return "There is no cron entry.\n";
    Rows rows{{"name", "schedule", "next", "missed", "last run", "command"}};
    std::string misses;
    for (const json::Value& entry : entries) {
        const json::Value& cron = entry["cron"];
        const auto runs = entry.array("copies");
        const std::string state = runs.empty() ? "-" : runs.back().string("state");
        const uint64_t next_ms = cron.number("next_ms");
        rows.push_back({entry.string("name"), shown(cron.string("schedule")),
                        next_ms == job::kNeverMs ? "-" : utc_text(next_ms), cron.string("missed"),
                        state == "ended" ? cut(end_text(runs.back()), 30) : state,
                        cut(shown(entry.string("command")), kCommandColumns)});
        misses += misses_text(entry);
    }
    return table_text(rows) + misses;
}

}  // namespace asterias::app
