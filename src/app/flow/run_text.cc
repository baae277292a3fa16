// Runs of flows as text for people.

#include "app/flow/commands.h"
#include "client/console/text.h"
#include "wire/json/document.h"

namespace asterias::app {
namespace {

constexpr size_t kDetailColumns = 100;

std::string action_text(const json::Value& action) {
    const std::string target = action.string("target");
    return action.string("kind") + (target.empty() ? "" : " " + target);
}

std::string detail_text(const json::Value& action) {
    if (const std::string error = action.string("error"); !error.empty()) return error;
    if (!action.has("result"))
        return action.has("status") ? "status " + action.string("status") : "";
    return cut(json::document_of(action["result"]), kDetailColumns);
}

std::string history_text(const json::Value& run) {
    std::vector<std::vector<std::string>> rows{{"after", "step", "event", "detail"}};
    for (const json::Value& event : run.array("history"))
        rows.push_back(
            {std::to_string(event.number("at_ms") - run.number("started_ms")) + " ms",
             event.string("step") + (event.boolean("compensation") ? " (compensation)" : ""),
             event.string("event"), event.string("detail")});
    return table_text(rows);
}

}  // namespace

// Needs no escaping: the store has escaped control characters in errors, and names have none.
std::string flow_run_text(const json::Value& run, bool with_history) {
    const std::string which = run.string("name") + " " + run.string("id");
    const std::string error = run.string("error");
    std::string text = "The run " + which + " is " + run.string("state") +
                       (error.empty() ? "." : ", because of: " + error) + "\n";
    std::vector<std::vector<std::string>> rows{{"step", "action", "state", "result or error"}};
    for (const json::Value& step : run.array("steps")) {
        rows.push_back(
            {step.string("name"), action_text(step), step.string("state"), detail_text(step)});
        if (const json::Value& other = step["compensation"]; other.has("failures"))
            rows.push_back(
                {"  compensation", action_text(other), other.string("state"), detail_text(other)});
    }
    text += table_text(rows);
    if (with_history)
        text += "\n" + run.string("user") + " started it at " + utc_text(run.number("started_ms")) +
                (run.has("input") ? " with " + cut(json::document_of(run["input"]), kDetailColumns)
                                  : "") +
                "\n" + history_text(run);
    if (run.string("state") != "stuck") return text;
    return text +
           "Remove the cause, and run asterias flow retry with this name and ID. If you have "
           "undone the step by hand, run asterias flow skip.\n";
}

std::string flow_list_text(const std::vector<json::Value>& runs) {
    if (runs.empty()) return "There are no such runs.\n";
    std::vector<std::vector<std::string>> rows{{"name", "id", "state", "started", "detail"}};
    for (const json::Value& run : runs)
        rows.push_back(
            {run.string("name"), run.string("id"), run.string("state"),
             utc_text(run.number("started_ms")),
             cut(run.string(run.string("error").empty() ? "call" : "error"), kDetailColumns / 2)});
    return table_text(rows);
}

}  // namespace asterias::app
