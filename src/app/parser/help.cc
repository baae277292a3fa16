#include "app/parser/help.h"

#include <algorithm>
#include <cstdio>
#include <span>

#include <CLI/CLI.hpp>
#include <fmt/format.h>

#include "app/config/nearest.h"
#include "app/parser/parser.h"
#include "app/parser/tree.h"
#include "client/console/json_output.h"
#include "client/console/version.h"

namespace asterias::app {
namespace {

using Names = std::vector<std::string>;
using CLI::detail::join;
using CLI::detail::split;

constexpr std::pair<const char*, const char*> kTasks[] = {
    {"Try it on this machine", "dev demo bench"},
    {"Store data", "kv file sql"},
    {"Pass messages", "queue topic mqtt"},
    {"Coordinate", "lock elect flow etcd"},
    {"Find and call services", "service route call"},
    {"Run jobs", "run ps logs kill cron mapreduce spark"},
    {"Work without servers", "agent peers share fetch"},
    {"Set up a cluster", "init serve config check-config"},
    {"Control access", "secure user profile audit"},
    {"Monitor a cluster", "status why top verify transaction"},
    {"Manage and repair", "node keyspace replica upgrade recover"},
    {"Move data in and out", "backup restore import export"},
    {"Learn", "help map lab sim completion"},
};

// Each word of `typed` stands for the first word of `meant` that the command has.
struct Spelling {
    const char *typed, *meant;
};
constexpr Spelling kAccepted[] = {
    {"list ls", "list ls scan"},
    {"describe show info", "describe show status"},
    {"create", "add register new"},
    {"set alter update", "set alter"},
    {"delete drop remove rm del", "delete drop remove rm del deregister"},
    {"move mv", "move mv"},
};
// These may mean something else, so they are only suggested.
constexpr Spelling kSuggested[] = {
    {"add new make", "create register start"},
    {"put send push publish produce upload", "put append"},
    {"get read pop receive consume cat download", "get take read describe show list"},
    {"describe show info status", "find get list ls"},
    {"delete drop remove rm del", "unset revoke"},
    {"up start", "up dev"},
    {"stop", "down cancel kill"},
    {"redis key keys", "kv"},
    {"rabbitmq amqp", "queue"},
    {"kafka", "topic"},
    {"s3", "file"},
    {"postgres postgresql psql db", "sql"},
    {"dns", "service"},
    {"proxy", "route"},
    {"job jobs program programs", "ps"},
    {"--yes -y --force -f", "--force --stopped"},
    {"--count -n", "--limit"},
    {"--wait --timeout", "--wait --timeout"},
    {"--host --port -p --server --endpoints --url", "--node"},
    {"--format --output -o", "--json"},
    {"--password", "--password-file"},
};

bool has_name(const Names& names, const std::string& word) {
    return std::ranges::count(names, word) > 0;
}

std::string meant_by(const std::string& word, std::span<const Spelling> table, const Names& names) {
    for (const Spelling& row : table)
        if (has_name(split(row.typed, ' '), word))
            for (const std::string& name : split(row.meant, ' '))
                if (has_name(names, name)) return name;
    return "";
}

Names names_below(const CLI::App& command) {
    Names names;
    for (const CLI::App* below : command.get_subcommands(nullptr))
        names.push_back(below->get_name());
    return names;
}

// True if the next word can only be the name of a command.
bool is_family(const CLI::App& command) {
    return !names_below(command).empty() &&
           command.get_options(&CLI::Option::get_positional).empty();
}

std::string path_of(const CLI::App& command) {
    return (command.get_parent() ? path_of(*command.get_parent()) + " " : "") + command.get_name();
}

// The commands one level further down: `bucket` leads to `file bucket`.
std::string deeper_commands(const CLI::App& command, const std::string& word) {
    Names found;
    for (const CLI::App* below : command.get_subcommands(nullptr))
        for (const std::string& name : names_below(*below))
            if (word == name || word == name + "s") found.push_back(below->get_name() + " " + name);
    return join(found, ", or ");
}

// What could have stood in the place of `word`.
std::string hint_for(const CLI::App& command, const std::string& word) {
    const bool is_option = word.starts_with('-');
    Names names = is_option ? Names() : names_below(command);
    for (const CLI::Option* option : command.get_options([=](auto*) { return is_option; }))
        for (const std::string& name : option->get_lnames())
            names.push_back("--" + name);
    if (const auto instead = config::instead_of(word); is_option && !instead.empty())
        return fmt::format("There is no {}: {}\n", word, instead);
    std::string meant = meant_by(word, kSuggested, names);
    if (meant.empty() && has_name({"--yes", "-y", "--force"}, word))
        return "This command asks for no confirmation.\n";
    if (meant.empty() && !has_name(names, word.substr(0, word.size() - 1)))
        meant = deeper_commands(command, word);
    if (meant.empty()) meant = config::nearest_of(word, {names.begin(), names.end()});
    return (meant.empty() ? "" : "Did you mean " + meant + "?\n") +
           (is_option || names.empty() ? "" : "The subcommands are: " + join(names, " ") + "\n");
}

struct HelpOptions {
    Names words;
    std::string shell;
    bool man = false, json = false;
};

int print_help(const std::string& text) {
    std::fputs(text.c_str(), stdout);
    return kDone;
}

int run_help(const CLI::App& app, const HelpOptions& options) {
    if (options.man) return print_help(manual_of(tree_of(app), version()));
    if (options.json) return print_help(json_of(tree_of(app)));
    const CLI::App* at = &app;
    for (const std::string& word : with_declared_names(app, options.words)) {
        if (!has_name(names_below(*at), word)) {
            std::fprintf(stderr, "asterias help: there is no command '%s'\n%s", word.c_str(),
                         hint_for(*at, word).c_str());
            return kUsage;
        }
        at = at->get_subcommand(word);
    }
    if (at != &app) return print_help(at->help(path_of(*at->get_parent())));
    std::string text = kWhatItIs;
    for (const auto& [task, names] : kTasks) {
        text += fmt::format("\n\n{}:", task);
        for (const std::string& name : split(names, ' '))
            text += fmt::format("\n  {:14}{}", name, app.get_subcommand(name)->get_description());
    }
    return print_help(text + "\n\n" + exit_codes_text() + "\n");
}

}  // namespace

std::string overview() {
    std::string text = fmt::format("{}\n\nUsage: asterias COMMAND [OPTIONS]\n\n", kWhatItIs);
    for (const auto& [task, names] : kTasks)
        text += fmt::format("  {:25}{}\n", task, join(split(names, ' '), ", "));
    return text +
           "\n"
           "asterias help describes each command, asterias COMMAND --help shows its options\n"
           "and an example, and asterias --version prints the version.\n"
           "Begin with: asterias dev --nodes 3 --all-ports\n";
}

std::string exit_codes_text() {
    std::string text = "Exit codes:";
    for (const ExitCode& each : exit_codes())
        text += fmt::format("\n  {}  {}", each.code, each.means);
    return text;
}

Names with_declared_names(const CLI::App& app, Names words) {
    if (words == Names{"version"}) return {"--version"};
    const CLI::App* at = &app;
    for (size_t i = 0; i < words.size(); ++i) {
        const bool is_last = i + 1 == words.size() || words[i + 1].starts_with('-');
        if (is_last && !is_family(*at)) break;  // in `backup ls`, ls is the directory
        const Names names = names_below(*at);
        const std::string typed = CLI::detail::to_lower(words[i]);
        const std::string singular = typed.substr(0, typed.size() - 1);
        const bool is_plural = typed.ends_with('s') && has_name(names, singular) &&
                               is_family(*at->get_subcommand(singular));
        const std::string name = has_name(names, typed) ? typed
                                 : is_plural            ? singular
                                                        : meant_by(typed, kAccepted, names);
        if (name.empty() || name == "sim") break;  // the simulator reads its own command line
        at = at->get_subcommand(words[i] = name);
        if (is_plural && is_last && !meant_by("list", kAccepted, names_below(*at)).empty())
            words.insert(words.begin() + static_cast<ptrdiff_t>(i) + 1, "list");
    }
    return words;
}

int answer_unparsed(const CLI::App& app, const CLI::ParseError& error, const Names& words) {
    const CLI::App* at = &app;
    while (at->remaining().empty() && !at->get_subcommands().empty())
        at = at->get_subcommands().front();
    if (at == &app && error.get_name() == "CallForHelp") return print_help(overview());
    if (error.get_exit_code() == 0) return app.exit(error);
    const std::string word = at->remaining().empty() ? "" : at->remaining().front();
    const bool is_option = word.starts_with('-');
    const bool is_misplaced = is_option && (at == &app || at->get_require_subcommand_min() > 0);
    const std::string why = is_misplaced ? "a subcommand is required before " + word
                            : !word.empty() && !is_option && is_family(*at)
                                ? "there is no command '" + word + "'"
                                : error.what();
    const std::string hint = hint_for(*at, is_misplaced ? "" : word.substr(0, word.find('=')));
    std::fputs(fmt::format("{0}: {1}\n{2}See {0} --help.\n", path_of(*at), why, hint).c_str(),
               stderr);
    if (has_name(words, "--json")) print_json(error_fields(why, kUsage));
    return kUsage;
}

void declare_help_commands(Parser& parser) {
    auto& options = parser.options<HelpOptions>();
    CLI::App& app = parser.app;
    auto* completion =
        app.add_subcommand("completion", "Print the script that completes commands in a shell");
    completion->add_option("shell", options.shell, "Name of the shell")
        ->required()
        ->check(CLI::IsMember({"bash", "zsh", "fish"}));
    completion->footer("Example: source <(asterias completion bash)");
    parser.on(*completion, [&] { return print_help(completion_of(tree_of(app), options.shell)); });
    auto* help = app.add_subcommand("help", "Show help for a command, or print the manual page");
    help->add_option("command", options.words, "Name of the command; by default, all are listed");
    auto* man = help->add_flag("--man", options.man, "Print the manual page, for man(1)");
    help->add_flag("--json", options.json,
                   "Print all commands, their options and the exit codes as JSON")
        ->excludes(man);
    help->footer("Example: asterias help --man | man -l -");
    parser.on(*help, [&] { return run_help(app, options); });
}

}  // namespace asterias::app
