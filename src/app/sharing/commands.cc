// asterias share, fetch, peers put and peers get. Each returns the exit
// code. Threading: one thread.
#include "app/file/commands.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <string>
#include <thread>

#include "base/backoff.h"
#include "client/access.h"
#include "client/agent/link.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/files/progress.h"
#include "client/options.h"
#include "core/dht/messages.h"

namespace asterias::app {
namespace {

struct ValueOptions {
    AgentAccess agent;
    std::string key, value;
    double ttl_s = 86'400;
    bool raw = false, shows_cost = false;
};

struct ShareOptions {
    AgentAccess agent;
    AccessOptions cluster;  // the cluster that stores `object`
    std::string path, id, object;
    uint64_t rate = 0;
    double wait_s = 0;  // or 0 for the agent's default
    bool lists = false, stops = false, replaces = false, quiet = false;
};

namespace fs = std::filesystem;

// Returns the text in lower case if it is a valid file id.
std::optional<std::string> file_id_of(std::string text) {
    std::ranges::transform(text, text.begin(), [](unsigned char c) { return std::tolower(c); });
    const bool is_id =
        text.size() == 64 && text.find_first_not_of("0123456789abcdef") == std::string::npos;
    return is_id ? std::optional(text) : std::nullopt;
}

// Returns the canonical path, by which the agent identifies a file. The file need not exist.
Result<std::string> path_for_agent(const fs::path& given) {
    std::error_code error;
    const fs::path path = fs::weakly_canonical(fs::absolute(given, error), error);
    const auto refuse = [&](const std::string& why) {
        return fail(Errc::InvalidArgument, shown(given.native()) + why);
    };
    if (error) return refuse(": " + error.message());
    if (fs::is_directory(path, error)) return refuse(" is a folder; pack it with tar first");
    if (given == "-" || fs::is_other(given, error))
        return refuse(" is not a regular file, which the agent needs to send pieces from");
    return path.native();
}

std::string progress_text(const json::Value& file) {
    const std::string state = file.string("state");
    if (state == "searching") return "Looking for an agent that has the file";
    const std::string amount = amount_text(file.number("done_bytes"), file.number("bytes"));
    if (state == "checking") return "Checking " + amount;
    return amount + ", " + count_text(file.number("peers"), "peer");
}

// Sends the command `words`, whose first argument is the path, and waits for the transfer.
std::expected<AgentAnswer, int> follow_transfer(const ShareOptions& options, const Caller& caller,
                                                const std::vector<std::string>& words) {
    ProgressLine line(options.quiet);
    auto answer = ask_agent(options.agent, caller, words);
    const std::string id = answer ? answer->value.string("id") : "";
    for (Backoff backoff(milliseconds(5), milliseconds(100)); answer;) {
        const json::Value& file = answer->value;
        const bool is_other = !id.empty() && file.string("id") != id;
        if (is_other || file.has("error")) {
            line.clear();
            const std::string cause = file.string("cause");
            const int code = cause == to_string(Errc::NotFound)        ? kCheckFailed
                             : cause == to_string(Errc::AlreadyExists) ? kRefused
                             : cause == to_string(Errc::Limit)         ? kRefused
                                                                       : kFailed;
            return std::unexpected(caller.fail(
                code, is_other ? "another command has taken the path" : file.string("error")));
        }
        if (file.boolean("ready")) break;
        line.show(progress_text(file));
        std::this_thread::sleep_for(backoff.next());
        answer = ask_agent(options.agent, caller, {"shares", words[1]});
    }
    return answer;
}

int list_shares(const ShareOptions& options, const Caller& caller) {
    const auto answer = TRY_OR_EXIT(ask_agent(options.agent, caller, {"shares"}));
    std::vector<std::vector<std::string>> rows{
        {"ID", "STATE", "SIZE", "SENT", "PIECES OUT", "PEERS", "PATH"}};
    for (const json::Value& file : answer.value.array("files")) {
        const uint64_t done = file.number("done_bytes"), bytes = file.number("bytes");
        rows.push_back(
            {file.string("id"), file.string("state"), amount_text(done, done < bytes ? bytes : 0),
             size_text(file.number("sent_bytes")),
             file.string("pieces_out") + "/" + file.string("pieces"), file.string("peers"),
             shown(file.string("path") + (file.has("error") ? ": " + file.string("error") : ""))});
    }
    if (options.agent.json)
        std::puts(answer.text.c_str());
    else
        std::fputs(rows.size() > 1 ? table_text(rows).c_str() : "No file is shared.\n", stdout);
    return kDone;
}

int stop_sharing(const ShareOptions& options, const Caller& caller) {
    const std::string name =
        file_id_of(options.path).value_or(path_for_agent(options.path).value_or(options.path));
    const auto answer = TRY_OR_EXIT(ask_agent(options.agent, caller, {"unshare", name}));
    const auto paths = answer.value.array("stopped");
    if (paths.empty())
        return caller.fail(kCheckFailed, shown(name) + " is not shared; see asterias share --list");
    if (options.agent.json)
        std::puts(answer.text.c_str());
    else
        for (const json::Value& path : paths)
            std::printf("Stopped sharing %s.\n", shown(path.text.view()).c_str());
    return kDone;
}

int copy_object(const ShareOptions& options, const std::string& path) {
    const Caller caller{"share", "--node", options.agent.json};
    // Checks for the agent first, so that the command does not fail after a long download.
    TRY_OR_EXIT(ask_agent(options.agent, caller, {"shares"}));
    auto doors = TRY_OR_EXIT(RedisDoors::make(options.cluster, caller));
    TRY_OR_EXIT(doors.enter());
    FileClient client(doors);
    FileOptions copy;
    copy.paths = {options.object, path};
    copy.quiet = true;
    const auto done = get_files(client, copy);
    return done ? kDone : caller.fail(exit_code_of(done.error()), done.error().context);
}

void tell_lookup_cost(const ValueOptions& options, const json::Value& reply) {
    if (!options.shows_cost || options.agent.json) return;
    std::fflush(stdout);
    std::fprintf(stderr, "Cost: %s, %s.\n", count_text(reply.number("messages"), "message").c_str(),
                 count_text(reply.number("hops"), "hop").c_str());
}

void add_share_options(cli::Command& command, ShareOptions& given) {
    const auto without_second = [](std::string& text) {
        if (text.ends_with("/s")) text.resize(text.size() - 2);
        return "";
    };
    command.option("--rate", given.rate, "Bytes per second for this file, in each direction")
        .check(without_second)
        .size("1KiB", "1024GiB");
    command.option("-q,--quiet", given.quiet, "Show no progress and no summary");
    add_agent_options(command, given.agent);
}

int run_peers_put(const ValueOptions& options) {
    const Caller caller{"peers put", "--data", options.agent.json};
    const std::string life = std::to_string(std::llround(options.ttl_s * 1000));
    const auto answer =
        TRY_OR_EXIT(ask_agent(options.agent, caller, {"put", options.key, options.value, life}));
    if (options.agent.json)
        std::puts(answer.text.c_str());
    else
        std::printf("%s on %s.\n", life == "0" ? "Deleted" : "Stored",
                    count_text(answer.value.number("copies"), "agent").c_str());
    tell_lookup_cost(options, answer.value);
    return kDone;
}

// Returns kCheckFailed if the key has no value.
int run_peers_get(const ValueOptions& options) {
    const Caller caller{"peers get", "--data", options.agent.json};
    const auto answer = TRY_OR_EXIT(ask_agent(options.agent, caller, {"get", options.key}));
    const json::Value& value = answer.value["value"];
    const bool is_found = value.kind != json::Value::Kind::Null;
    const std::string bytes = value.has("base64")
                                  ? json::from_base64(value.string("base64")).value_or("")
                                  : value.text.str();
    if (options.agent.json)
        std::puts(answer.text.c_str());
    else if (!is_found)
        caller.tell("the key " + shown(options.key) + " has no value");
    else if (options.raw)
        std::fwrite(bytes.data(), 1, bytes.size(), stdout);
    else
        std::puts(shown(bytes).c_str());
    tell_lookup_cost(options, answer.value);
    return is_found ? kDone : kCheckFailed;
}

int run_fetch(const ShareOptions& options) {
    const Caller caller{"fetch", "--data", options.agent.json};
    const auto id = file_id_of(options.id);
    if (!id)
        return caller.fail(kUsage,
                           "an id is the 64 hexadecimal digits that asterias share prints, "
                           "not '" +
                               shown(options.id) + "'");
    std::error_code error;
    fs::path target = options.path;
    if (!target.has_filename() || fs::is_directory(target, error)) target /= *id;
    const auto path = TRY_USAGE(caller, path_for_agent(target));
    if (const fs::path folder = fs::path(path).parent_path(); !fs::is_directory(folder, error))
        return caller.fail(kUsage, "there is no folder " + shown(folder.native()));
    const char* mode = !fs::exists(path, error) ? "new" : options.replaces ? "replace" : "keep";
    const auto answer =
        TRY_OR_EXIT(follow_transfer(options, caller,
                                    {"fetch", path, std::to_string(options.rate), *id,
                                     std::to_string(std::llround(options.wait_s * 1000)), mode}));
    const uint64_t bytes = answer.value.number("bytes");
    const uint64_t local = bytes - answer.value.number("received_bytes");
    const std::string rest = local ? ", of which " + size_text(local) + " were there" : "";
    if (options.agent.json)
        std::puts(answer.text.c_str());
    else if (!options.quiet)
        std::printf("Fetched %s (%s%s).\n", shown(target.native()).c_str(),
                    size_text(bytes).c_str(), rest.c_str());
    return kDone;
}

// This and run_fetch() return kCheckFailed if the file was not found.
int run_share(const ShareOptions& options) {
    const Caller caller{"share", "--data", options.agent.json};
    if (options.lists) return list_shares(options, caller);
    if (options.path.empty()) return caller.fail(kUsage, "name a local file, or give --list");
    if (options.stops) return stop_sharing(options, caller);
    if (options.path.starts_with("s3://") || options.path.starts_with("files:"))
        return caller.fail(kUsage, "an object needs a local file: share FILE --from BUCKET/KEY");
    const auto path = TRY_USAGE(caller, path_for_agent(options.path));
    if (!options.object.empty())
        if (const int code = copy_object(options, path); code != kDone) return code;
    if (std::error_code error; !fs::exists(path, error))
        return caller.fail(kCheckFailed, "there is no file " + shown(path));
    const auto answer = TRY_OR_EXIT(
        follow_transfer(options, caller, {"share", path, std::to_string(options.rate)}));
    std::puts((options.agent.json ? answer.text : answer.value.string("id")).c_str());
    return kDone;
}

}  // namespace

// asterias share and fetch. The agent transfers the file, and these commands show its progress.

// asterias peers put and get.

// The options of asterias share, fetch, peers put and peers get.

void add_peer_values(cli::Command& peers) {
    auto& given = peers.state<ValueOptions>();
    auto& put = peers.add("put", "Store a small value in the memory of 20 agents",
                          "Example: asterias peers put model/current v7 --ttl 720h");
    put.run = [&] { return run_peers_put(given); };
    auto& get = peers.add(
        "get", "Print a value that the agents store",
        "Exit code 4 if the key has no value.\nExample: asterias peers get model/current");
    get.run = [&] { return run_peers_get(given); };
    for (cli::Command* op : {&put, &get}) {
        op->option("key", given.key, "The key").required();
        op->option("--cost", given.shows_cost,
                   "Print how many messages and hops the operation took");
        add_agent_options(*op, given.agent);
    }
    put.option("value", given.value, "The value").required();
    put.option("--ttl", given.ttl_s, "Lifetime, or 0 to delete the value; by default, 24h")
        .seconds(0, dht::kLifeDaysMax * 86'400);
    get.option("--raw", given.raw, "Print the bytes as they are, without a newline");
}

void declare_share(cli::Command& share) {
    auto& given = share.state<ShareOptions>();
    share.option("file", given.path, "Local file; with --stop, an ID also works");
    share.option("--from", given.object, "First download this object of the cluster to the file")
        .type("BUCKET/KEY");
    share.option("--stop", given.stops, "Stop sharing or fetching; the file is kept")
        .excludes("--from");
    share.option("--list", given.lists, "List what this agent shares and fetches").excluded = {
        "file", "--from", "--stop"};
    add_node_options(share, given.cluster);
    add_share_options(share, given);
    share.footer =
        "The agent serves the file in place, also after a restart, until you use --stop.\n"
        "Example: asterias share model.bin --rate 50MiB\n"
        "Example: asterias share model.bin --from models/v7.bin";
    share.run = [&] { return run_share(given); };
}

void declare_fetch(cli::Command& fetch) {
    auto& given = fetch.state<ShareOptions>();
    fetch.option("id", given.id, "ID that asterias share has printed").required();
    fetch.option("path", given.path,
                 "Local file or folder; by default, the file is named after the ID");
    fetch.option("--replace", given.replaces,
                 "Replace an existing file that has different content");
    fetch
        .option(
            "--wait", given.wait_s,
            "Time to wait while no agent has the file; by default, 1s at the start and 60s later")
        .seconds(0.001, 365 * 86'400);
    add_share_options(fetch, given);
    fetch.footer =
        "The agent continues if this command is interrupted, and shares the parts that it has.\n"
        "Running the command again resumes a failed fetch. Exit code 4 if no agent has the file.\n"
        "Example: asterias fetch $id model.bin --rate 10MiB";
    fetch.run = [&] { return run_fetch(given); };
}

}  // namespace asterias::app
