// asterias share and fetch. The agent transfers the file, and these commands show its progress.
#include <algorithm>
#include <cmath>
#include <cstdio>
#include <filesystem>
#include <thread>

#include "app/file/commands.h"
#include "app/sharing/commands.h"
#include "base/backoff.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/files/progress.h"

namespace asterias::app {
namespace {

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
    const auto answer = ask_agent(options.agent, caller, {"shares"});
    if (!answer) return answer.error();
    std::vector<std::vector<std::string>> rows{
        {"ID", "STATE", "SIZE", "SENT", "PIECES OUT", "PEERS", "PATH"}};
    for (const json::Value& file : answer->value.array("files")) {
        const uint64_t done = file.number("done_bytes"), bytes = file.number("bytes");
        rows.push_back(
            {file.string("id"), file.string("state"), amount_text(done, done < bytes ? bytes : 0),
             size_text(file.number("sent_bytes")),
             file.string("pieces_out") + "/" + file.string("pieces"), file.string("peers"),
             shown(file.string("path") + (file.has("error") ? ": " + file.string("error") : ""))});
    }
    if (options.agent.json)
        std::puts(answer->text.c_str());
    else
        std::fputs(rows.size() > 1 ? table_text(rows).c_str() : "No file is shared.\n", stdout);
    return kDone;
}

int stop_sharing(const ShareOptions& options, const Caller& caller) {
    const std::string name =
        file_id_of(options.path).value_or(path_for_agent(options.path).value_or(options.path));
    const auto answer = ask_agent(options.agent, caller, {"unshare", name});
    if (!answer) return answer.error();
    const auto paths = answer->value.array("stopped");
    if (paths.empty())
        return caller.fail(kCheckFailed, shown(name) + " is not shared; see asterias share --list");
    if (options.agent.json)
        std::puts(answer->text.c_str());
    else
        for (const json::Value& path : paths)
            std::printf("Stopped sharing %s.\n", shown(path.text.view()).c_str());
    return kDone;
}

int copy_object(const ShareOptions& options, const std::string& path) {
    const Caller caller{"share", "--node", options.agent.json};
    // Checks for the agent first, so that the command does not fail after a long download.
    if (const auto agent = ask_agent(options.agent, caller, {"shares"}); !agent)
        return agent.error();
    auto doors = RedisDoors::make(options.cluster, caller);
    if (!doors) return doors.error();
    if (const auto entered = doors->enter(); !entered) return entered.error();
    FileClient client(*doors);
    FileOptions copy;
    copy.paths = {options.object, path};
    copy.quiet = true;
    const auto done = get_files(client, copy);
    return done ? kDone : caller.fail(exit_code_of(done.error()), done.error().context);
}

}  // namespace

int run_share(const ShareOptions& options) {
    const Caller caller{"share", "--data", options.agent.json};
    if (options.lists) return list_shares(options, caller);
    if (options.path.empty()) return caller.fail(kUsage, "name a local file, or give --list");
    if (options.stops) return stop_sharing(options, caller);
    if (options.path.starts_with("s3://") || options.path.starts_with("files:"))
        return caller.fail(kUsage, "an object needs a local file: share FILE --from BUCKET/KEY");
    const auto path = path_for_agent(options.path);
    if (!path) return caller.fail(kUsage, path.error().context);
    if (!options.object.empty())
        if (const int code = copy_object(options, *path); code != kDone) return code;
    if (std::error_code error; !fs::exists(*path, error))
        return caller.fail(kCheckFailed, "there is no file " + shown(*path));
    const auto answer =
        follow_transfer(options, caller, {"share", *path, std::to_string(options.rate)});
    if (!answer) return answer.error();
    std::puts((options.agent.json ? answer->text : answer->value.string("id")).c_str());
    return kDone;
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
    const auto path = path_for_agent(target);
    if (!path) return caller.fail(kUsage, path.error().context);
    if (const fs::path folder = fs::path(*path).parent_path(); !fs::is_directory(folder, error))
        return caller.fail(kUsage, "there is no folder " + shown(folder.native()));
    const char* mode = !fs::exists(*path, error) ? "new" : options.replaces ? "replace" : "keep";
    const auto answer =
        follow_transfer(options, caller,
                        {"fetch", *path, std::to_string(options.rate), *id,
                         std::to_string(std::llround(options.wait_s * 1000)), mode});
    if (!answer) return answer.error();
    const uint64_t bytes = answer->value.number("bytes");
    const uint64_t local = bytes - answer->value.number("received_bytes");
    const std::string rest = local ? ", of which " + size_text(local) + " were there" : "";
    if (options.agent.json)
        std::puts(answer->text.c_str());
    else if (!options.quiet)
        std::printf("Fetched %s (%s%s).\n", shown(target.native()).c_str(),
                    size_text(bytes).c_str(), rest.c_str());
    return kDone;
}

}  // namespace asterias::app
