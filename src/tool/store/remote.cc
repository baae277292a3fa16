#include "tool/store/remote.h"

#include <algorithm>
#include <unistd.h>

#include "base/ascii.h"
#include "tool/store/rclone.h"
#include "tool/store/scratch.h"
#include "wire/json/json.h"

namespace asterias::app {
namespace {

constexpr Duration kVersioningTime = seconds(20);

std::string variable_word(std::string text) {
    std::ranges::replace(text, '-', '_');
    return upper_case(text);
}

// Returns the variables that begin with `prefix`, as settings of a remote.
Ticket::Settings settings_in_environment(const std::string& prefix) {
    Ticket::Settings settings;
    for (char** next = environ; *next; ++next) {
        const std::string variable = *next;
        const size_t equals = variable.find('=');
        if (equals == std::string::npos || equals <= prefix.size() ||
            !variable_word(variable.substr(0, equals)).starts_with(prefix))
            continue;
        const std::string key = lower_case(variable.substr(prefix.size(), equals - prefix.size()));
        settings[key] = variable.substr(equals + 1);
    }
    return settings;
}

std::string setting_of(const Ticket::Settings& remote, const std::string& key) {
    const auto found = remote.find(key);
    return found == remote.end() ? "" : found->second;
}

Result<Bytes> output_of(Store::Names words, Store::Names paths, Duration timeout) {
    const auto scratch = TRY(Scratch::make());
    TRY(run_rclone({std::move(words), std::move(paths), scratch->path() + "output",
                    scratch->path() + "errors", timeout}));
    return directory_store(scratch->path(), false)->get("output");
}

// Starts rclone only if the environment does not name the type.
std::string type_of_remote(const std::string& name, Duration timeout) {
    auto settings = settings_in_environment("RCLONE_CONFIG_" + variable_word(name) + "_");
    if (!settings.contains("type")) settings = settings_of_remote(name, timeout).value_or(settings);
    return setting_of(settings, "type");
}

}  // namespace

// As in rclone, the remote's own variables come first, then those of its type, then the file.
Result<Ticket::Settings> settings_of_remote(const std::string& name, Duration timeout) {
    const Bytes dump = TRY(output_of({"config", "dump"}, {}, timeout));
    const json::Value remotes = json::parse_or_null(dump.view());
    Ticket::Settings in_file;
    const auto& items = remotes[name].items;
    for (size_t i = 0; i + 1 < items.size(); i += 2)
        in_file[items[i].text.str()] = items[i + 1].text.str();
    Ticket::Settings settings =
        settings_in_environment("RCLONE_CONFIG_" + variable_word(name) + "_");
    if (in_file.contains("type")) settings.try_emplace("type", in_file["type"]);
    if (const auto type = settings.find("type"); type != settings.end())
        settings.merge(settings_in_environment("RCLONE_" + variable_word(type->second) + "_"));
    settings.merge(in_file);
    // rclone adds these to a remote of SFTP by itself, and the nodes need no checksums.
    std::erase_if(settings, [](const auto& one) {
        return one.second.empty() || one.first.ends_with("sum_command");
    });
    return settings;
}

bool is_s3(const Ticket::Settings& remote) { return setting_of(remote, "type") == "s3"; }

bool needs_hard_delete(const Ticket::Settings& remote) {
    return setting_of(remote, "type") == "b2" && !remote.contains("hard_delete");
}

bool needs_hard_delete(const std::string& name, Duration timeout) {
    return type_of_remote(name, timeout) == "b2" &&
           needs_hard_delete(settings_of_remote(name, timeout).value_or(Ticket::Settings()));
}

bool may_only_hide(const Error& error) {
    const std::string& said = error.context;
    return said.contains(" unauthorized)") || said.contains(" access_denied)");
}

std::string warning_of_expiry(const Ticket::Settings& remote) {
    for (const std::string key : {"session_token", "sas_url", "access_token", "auth_token"}) {
        const std::string value = setting_of(remote, key);
        // A signature of Azure names its end in the parameter `se`.
        if (key == "sas_url" ? !value.contains("?se=") && !value.contains("&se=") : value.empty())
            continue;
        return "the remote's " + key +
               " expires, and the nodes cannot renew it, so the backups stop then. Run asterias "
               "backup schedule again with a lasting key, or with an identity that the nodes have "
               "themselves (env_auth)";
    }
    return "";
}

std::string warning_of_versions(const std::string& target, Duration timeout) {
    if (!is_remote(target) || type_of_remote(remote_name(target), timeout) != "s3") return "";
    const auto state =
        output_of({"backend", "versioning", "--retries=1", "--low-level-retries=1"},
                  {target.substr(kRclonePrefix.size())}, std::min(timeout, kVersioningTime));
    if (!state || !state->view().contains("Enabled")) return "";
    return "the bucket keeps the versions of deleted files, so pruning frees space only if a "
           "lifecycle rule expires them (docs/operate/backup-stores.md)";
}

}  // namespace asterias::app
