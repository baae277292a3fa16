// asterias flow: starts runs from TOML files, waits for them, and changes them.
#include <chrono>
#include <cstdio>
#include <filesystem>

#include "app/cli/port_operation.h"
#include "app/config/toml_document.h"
#include "app/flow/commands.h"
#include "client/console/json_output.h"
#include "client/console/private_file.h"
#include "client/console/text.h"
#include "client/link.h"
#include "facet/flow/definition.h"
#include "facet/flow/requests.h"
#include "runtime/epoll/tls/certificates.h"
#include "wire/json/document.h"

namespace asterias::app {
namespace {

using FlowClock = std::chrono::steady_clock;

// A wait is cut into slices, so that a node that hangs is noticed.
constexpr Duration kWaitSlice = seconds(3);

struct FlowFile {
    std::string name, definition;
    size_t steps = 0;
};

Result<FlowFile> read_flow_file(const std::string& path) {
    const std::string text = TRY(read_input(path, config::kTomlBytesMax));
    const config::TomlDocument file = TRY(config::read_toml(text, path));
    const auto definition = flow::read_definition(Bytes::copy(file.json));
    if (!definition) return fail(Errc::InvalidArgument, file.explain(definition.error()));
    std::string name = definition->name;
    if (name.empty() && path != "-") name = std::filesystem::path(path).stem();
    if (!flow::is_name(name))
        return fail(
            Errc::InvalidArgument,
            file.explain({"", "the flow needs a name; begin the file with name = \"...\""}));
    return FlowFile{name, file.json, definition->actions.size()};
}

Result<RespClient::Command> flow_words_of(FlowOptions& options) {
    RespClient::Command words{"flow." + options.op, options.name, options.id};
    const char* keyword = "DATA";
    if (options.op == "start" || options.op == "run") {
        FlowFile file = TRY(read_flow_file(options.file));
        options.name = file.name;
        if (options.id.empty()) options.id = runtime::random_hex(8);  // so it can be sent again
        words = {"flow.start", file.name, file.definition, "ID", options.id};
        keyword = "INPUT";
    }
    if (options.op == "signal") words.push_back(options.signal);
    if (!options.step.empty()) words.insert(words.end(), {"STEP", options.step});
    if (options.data.empty()) return words;
    words.emplace_back(keyword);
    words.push_back(options.data);
    if (options.data.starts_with('@'))
        words.back() = TRY(read_input(options.data.substr(1), flow::kDataBytesMax));
    return words;
}

class FlowCommand {
public:
    FlowCommand(const FlowOptions& options, const Caller& caller, RetryingLink& link)
        : options_(options), caller_(caller), link_(link) {}

    int run(const RespClient::Command& words) {
        if (options_.op == "list") return list();
        if (options_.op == "wait") return wait();
        const bool is_once = options_.op == "retry" || options_.op == "skip";
        const auto reply = is_once ? ask_once(words) : ask(words);
        if (!reply && reply.error() == kFailed && words[0] == "flow.start")
            caller_.tell("the run may have begun; repeat the command with --id " + options_.id);
        if (!reply) return reply.error();
        if (options_.op == "run") return wait();
        if (options_.op == "show") return print_run(reply->text, kDone);
        if (options_.op != "start") return report(reply->integer);
        options_.json ? print_json(names()) : void(std::puts(options_.id.c_str()));
        return kDone;
    }

private:
    json::Object names() const {
        return json::Object().add("name", options_.name).add("id", options_.id);
    }

    Replied ask(const RespClient::Command& words) { return reported(link_.ask(words), caller_); }

    Replied ask_once(const RespClient::Command& words) {
        return checked(TRY(link_.doors().enter()).call(words), Effect::Changes, caller_);
    }

    int report(int64_t count) const {
        const std::string& op = options_.op;
        if (op == "delete" && count == 0) return caller_.fail(kCheckFailed, "there is no such run");
        const std::string compensations = count_text(static_cast<uint64_t>(count), "compensation");
        const std::string sentence =
            op == "signal"
                ? count ? "The run has the signal." : "The run has already received the signal."
            : op == "cancel" ? count ? "The run is cancelled." : "The run had stopped already."
            : op == "retry"  ? "Trying " + compensations + " again."
            : op == "skip"   ? "Skipped " + compensations + "."
                             : "Deleted the run.";
        options_.json ? print_json(names().add("changed", count))
                      : void(std::puts(sentence.c_str()));
        return kDone;
    }

    int print_run(const Bytes& document, int code) const {
        const json::Value run = json::parse_or_null(document.view());
        if (!options_.json) {
            std::fputs(flow_run_text(run, options_.op == "show").c_str(), stdout);
            return code;
        }
        json::Object all;
        for (size_t i = 0; i + 1 < run.items.size(); i += 2)
            all.add(run.items[i].text.view(), json::Raw{json::document_of(run.items[i + 1])});
        print_json(code == kDone ? all : all.add("exit_code", code));
        return code;
    }

    int wait() {
        const auto deadline = FlowClock::now() + std::chrono::duration<double>(options_.timeout_s);
        for (bool is_first = true;; is_first = false) {
            Duration slice = is_first ? kWaitSlice / 3 : kWaitSlice;
            if (options_.timeout_s > 0)
                slice = std::min(slice,
                                 std::chrono::duration_cast<Duration>(deadline - FlowClock::now()));
            const int64_t ms = std::max<int64_t>(slice / milliseconds(1), 1);
            const Replied run = ask({"flow.wait", options_.name, options_.id, std::to_string(ms)});
            if (!run && options_.op == "run") caller_.tell(goes_on());
            if (!run) return run.error();
            if (!run->is_null()) {
                const bool is_complete =
                    json::parse_or_null(run->text.view()).string("state") == "completed";
                return print_run(run->text, is_complete ? kDone : kCheckFailed);
            }
            if (options_.timeout_s > 0 && FlowClock::now() >= deadline)
                return caller_.fail(kFailed, "the time to wait is over; " + goes_on());
            if (is_first && options_.op == "run" && !options_.json) caller_.tell(goes_on());
        }
    }

    std::string goes_on() const {
        return "the run " + options_.name + " " + options_.id +
               " continues, also without this command";
    }

    int list() {
        std::vector<json::Value> runs;
        json::Value page;
        do {
            const uint64_t count = std::min(options_.limit - runs.size(), flow::kListCountMax);
            RespClient::Command words{"flow.list", "COUNT", std::to_string(count)};
            for (const auto& [keyword, value] : {std::pair{"NAME", options_.name},
                                                 {"STATE", options_.state},
                                                 {"AFTER", page.string("next")}})
                if (!value.empty()) words.insert(words.end(), {keyword, value});
            const Replied reply = ask(words);
            if (!reply) return reply.error();
            page = json::parse_or_null(reply->text.view());
            runs.insert(runs.end(), page["runs"].items.begin(), page["runs"].items.end());
        } while (!page.string("next").empty() && runs.size() < options_.limit);
        const bool has_more = !page.string("next").empty();
        if (options_.json) {
            json::Array all;
            for (const json::Value& run : runs)
                all.add(json::Raw{json::document_of(run)});
            print_json(json::Object().add("runs", all).add("more", has_more));
            return kDone;
        }
        std::fputs(flow_list_text(runs).c_str(), stdout);
        if (has_more) caller_.tell("there may be older runs; raise --limit to see them");
        return kDone;
    }

    const FlowOptions& options_;
    const Caller& caller_;
    RetryingLink& link_;
};

int check_flow_file(const FlowOptions& options, const Caller& caller) {
    const auto file = read_flow_file(options.file);
    if (!file) return caller.fail(kUsage, file.error().context);
    if (options.json)
        print_json(
            json::Object().add("name", file->name).add("definition", json::Raw{file->definition}));
    else
        std::printf("The flow %s has %s, and no errors.\n", file->name.c_str(),
                    count_text(file->steps, "step").c_str());
    return kDone;
}

}  // namespace

int run_flow(const FlowOptions& given) {
    const std::string command = "flow " + given.op;
    const Caller caller{command.c_str(), "--node", given.json};
    if (given.op == "check") return check_flow_file(given, caller);
    FlowOptions options = given;
    const auto words = flow_words_of(options);
    if (!words) return caller.fail(kUsage, words.error().context);
    auto link = RetryingLink::open(options.access, caller);
    return link ? FlowCommand(options, caller, *link).run(*words) : link.error();
}

}  // namespace asterias::app
