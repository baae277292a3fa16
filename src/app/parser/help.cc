#include "app/parser/help.h"

#include <algorithm>
#include <cstdio>
#include <span>

#include <fmt/format.h>

#include "app/config/nearest.h"
#include "base/ascii.h"
#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/version.h"

namespace asterias::app {
namespace {

using Names = cli::Words;
using cli::split;

constexpr std::pair<cli::Task, const char*> kTasks[] = {
    {cli::Task::Try, "Try it on this machine"},
    {cli::Task::Store, "Store data"},
    {cli::Task::Messages, "Pass messages"},
    {cli::Task::Coordinate, "Coordinate"},
    {cli::Task::Services, "Find and call services"},
    {cli::Task::Jobs, "Run jobs"},
    {cli::Task::Agents, "Work without servers"},
    {cli::Task::SetUp, "Set up a cluster"},
    {cli::Task::Access, "Control access"},
    {cli::Task::Monitor, "Monitor a cluster"},
    {cli::Task::Manage, "Manage and repair"},
    {cli::Task::Transfer, "Move data in and out"},
    {cli::Task::Learn, "Learn"},
};

// Each word in `typed` is an alias for the first word in `meant` that the command has.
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
// These aliases are ambiguous, so they are suggested but not accepted.
constexpr Spelling kSuggested[] = {
    {"add new make", "create register start"},
    {"put send push publish produce upload", "put append"},
    {"get read pop receive consume cat download", "get take read describe show list"},
    {"describe show info status", "find get list ls"},
    {"delete drop remove rm del", "unset revoke"},
    {"up start", "up dev"},
    {"stop", "down cancel kill"},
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

Names names_below(const cli::Command& command) {
    Names names;
    for (const cli::Command& below : command.commands)
        names.push_back(below.name);
    return names;
}

// Returns true if the next word can only be the name of a subcommand.
bool is_family(const cli::Command& command) {
    return !command.commands.empty() &&
           std::ranges::none_of(command.options, &cli::Option::is_positional);
}

// Finds `word` among the subcommands one level down. For `bucket`, returns `file bucket`.
std::string deeper_commands(const cli::Command& command, const std::string& word) {
    Names found;
    for (const cli::Command& below : command.commands)
        for (const std::string& name : names_below(below))
            if (word == name || word == name + "s") found.push_back(below.name + " " + name);
    return join_text(found, ", or ");
}

// Suggests commands or options that the user may have meant by the unknown `word`.
std::string hint_for(const cli::Command& command, const std::string& word) {
    const bool is_option = word.starts_with('-');
    Names names = is_option ? Names() : names_below(command);
    for (const cli::Option& option : command.options)
        for (const std::string& name : option.names)
            if (is_option && name.starts_with("--")) names.push_back(name);
    if (const auto instead = config::instead_of(word); is_option && !instead.empty())
        return fmt::format("There is no {}: {}\n", word, instead);
    std::string meant = meant_by(word, kSuggested, names);
    for (const cli::Command& below : command.commands)
        if (has_name(below.suggested_for, word)) meant = below.name;
    if (meant.empty() && has_name({"--yes", "-y", "--force"}, word))
        return "This command asks for no confirmation.\n";
    if (meant.empty() && !has_name(names, word.substr(0, word.size() - 1)))
        meant = deeper_commands(command, word);
    if (meant.empty()) meant = config::nearest_of(word, {names.begin(), names.end()});
    return (meant.empty() ? "" : "Did you mean " + meant + "?\n") +
           (is_option || names.empty() ? ""
                                       : "The subcommands are: " + join_text(names, " ") + "\n");
}

struct HelpOptions {
    Names words;
    bool man = false, json = false;
};

int print_help(const std::string& text) {
    std::fputs(text.c_str(), stdout);
    return kDone;
}

int run_help(cli::Command& program, const HelpOptions& options) {
    if (options.man) return print_help(manual_of(program, version()));
    if (options.json) return print_help(json_of(program));
    const cli::Command* at = &program;
    Names words = with_declared_names(program, options.words);
    for (const std::string& word : words) {
        if (!at->find(word)) {
            std::fprintf(stderr, "asterias help: there is no command '%s'\n%s", word.c_str(),
                         hint_for(*at, word).c_str());
            return kUsage;
        }
        at = at->find(word);
    }
    if (at->run_unparsed) return at->run_unparsed({"--help"});
    words.emplace_back("--help");
    if (at != &program) return print_help(cli::parse(program, words).text);
    std::string text = kWhatItIs;
    for (const auto& [task, title] : kTasks) {
        text += fmt::format("\n\n{}:", title);
        for (const cli::Command& command : program.commands)
            if (command.task == task)
                text += fmt::format("\n  {:14}{}", command.name, command.help);
    }
    return print_help(text + "\n\n" + exit_codes_text() + "\n");
}

}  // namespace

std::string overview(const cli::Command& program) {
    std::string text = fmt::format("{}\n\nUsage: asterias COMMAND [OPTIONS]\n\n", kWhatItIs);
    for (const auto& [task, title] : kTasks) {
        Names names;
        for (const cli::Command& command : program.commands)
            if (command.task == task) names.push_back(command.name);
        text += fmt::format("  {:25}{}\n", title, join_text(names, ", "));
    }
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

Names with_declared_names(const cli::Command& program, Names words) {
    if (words == Names{"version"}) return {"--version"};
    const cli::Command* at = &program;
    for (size_t i = 0; i < words.size(); ++i) {
        const bool is_last = i + 1 == words.size() || words[i + 1].starts_with('-');
        if (is_last && !is_family(*at)) break;  // in `backup ls`, ls is the directory
        const Names names = names_below(*at);
        const std::string typed = lower_case(words[i]);
        const std::string singular = typed.substr(0, typed.size() - 1);
        const bool is_plural =
            typed.ends_with('s') && has_name(names, singular) && is_family(*at->find(singular));
        const std::string name = has_name(names, typed) ? typed
                                 : is_plural            ? singular
                                                        : meant_by(typed, kAccepted, names);
        if (name.empty() || at->find(name)->run_unparsed) break;
        at = at->find(words[i] = name);
        if (is_plural && is_last && !meant_by("list", kAccepted, names_below(*at)).empty())
            words.insert(words.begin() + static_cast<ptrdiff_t>(i) + 1, "list");
    }
    return words;
}

int answer_unparsed(const cli::Parsed& parsed, const Names& words) {
    using enum cli::Parsed::Outcome;
    const cli::Command& at = *parsed.command;
    if (parsed.outcome == Version) return print_help(version() + "\n");
    if (parsed.outcome == Help) return print_help(at.parent ? parsed.text : overview(at));
    const std::string& word = parsed.unexpected;
    const bool is_option = word.starts_with('-');
    const bool is_misplaced = is_option && (!at.parent || (!at.run && !at.commands.empty()));
    const std::string why = is_misplaced ? "a subcommand is required before " + word
                            : !word.empty() && !is_option && is_family(at)
                                ? "there is no command '" + word + "'"
                                : parsed.text;
    const std::string hint = hint_for(at, is_misplaced ? "" : word.substr(0, word.find('=')));
    std::fputs(fmt::format("{0}: {1}\n{2}See {0} --help.\n", at.path(), why, hint).c_str(), stderr);
    if (has_name(words, "--json")) print_json(error_fields(why, kUsage));
    return kUsage;
}

void declare_completion(cli::Command& command) {
    auto& shell = command.state<std::string>();
    command.option("shell", shell, "Name of the shell").required().one_of({"bash", "zsh", "fish"});
    command.footer = "Example: source <(asterias completion bash)";
    command.run = [&] { return print_help(completion_of(*command.parent, shell)); };
}

void declare_help(cli::Command& command) {
    auto& options = command.state<HelpOptions>();
    command.option("command", options.words, "Name of the command; by default, all are listed");
    command.option("--man", options.man, "Print the manual page, for man(1)");
    command.json(options.json, "Print all commands, their options and the exit codes as JSON")
        .excludes("--man");
    command.footer = "Example: asterias help --man | man -l -";
    command.run = [&] { return run_help(*command.parent, options); };
}

}  // namespace asterias::app
