// proto/cli/command.h: the description of a command and its options, and the parser of a command
// line.
#pragma once

#include <any>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <variant>
#include <vector>

#include "base/time.h"

namespace asterias::cli {

// The description of a command and its options, which command.h uses to parse a command line.
// 1. The help lists options and subcommands in the order in which they were added.
// 2. References to commands, options and states stay valid while the top-level command exists.
// Threading: one thread.

using Words = std::vector<std::string>;

struct Option {
    // An option bound to a bool is a flag. An option bound to Words may be repeated.
    using Variable = std::variant<bool*, std::string*, Words*, uint16_t*, uint32_t*, uint64_t*,
                                  double*, std::optional<std::string>*, std::optional<uint32_t>*,
                                  std::optional<uint64_t>*, std::optional<double>*>;
    // Returns an error message, or an empty string if the value is valid. It may rewrite the value.
    using Check = std::function<std::string(std::string& value)>;
    using Take = std::function<void(const std::string& value)>;

    Option& required(bool is_so = true);
    Option& needs(std::string_view other);
    Option& excludes(std::string_view other);
    // Sets how many arguments the option takes, with -1 for no limit. By default, a list option
    // takes one argument per occurrence, and a positional list takes all remaining arguments.
    Option& takes(int least, int most);
    Option& separated_by(char separator);
    // Calls `take` for each value after parsing, unless the option is a flag that is turned off.
    Option& then(Take take);

    // The next five methods affect only the help text.
    Option& type(std::string_view name);
    Option& group(std::string_view heading);
    Option& by_default(std::string_view text);
    Option& shows_default();  // shows the variable's current value as the default
    Option& hides_choices();

    // Checks run in the order in which they were added. The help shows `label` after the type.
    Option& check(Check check, std::string_view label = "");
    Option& not_empty();
    Option& one_of(const Words& words);
    Option& one_of_any_case(const Words& words);
    template <typename Number>
    Option& range(Number least, Number most) {
        return range(std::is_signed_v<Number> ? "INT" : "UINT", least, most);
    }
    // Takes seconds, or a time with a unit, and stores seconds.
    Option& seconds(double least, double most);
    // Takes a whole number of `unit`, or a time with a suffix, which is rounded up to whole units.
    Option& time_in(Duration unit);
    // Takes a size with a unit, and stores bytes.
    Option& size(const char* least, const char* most);

    bool is_positional() const { return !names.front().starts_with('-'); }
    bool is_flag() const { return std::holds_alternative<bool*>(variable); }
    bool is_list() const { return std::holds_alternative<Words*>(variable); }
    // Returns the variable's value as text. A flag gives "true" or "false".
    Words values() const;

    Words names;  // the positional name first, then the long names, then the short names
    Variable variable;
    std::string help, type_name, labels, default_text, group_name;
    Words choices, needed, excluded;
    std::vector<Check> checks;
    std::optional<std::pair<int, int>> word_count;
    char delimiter = 0;
    Take on_value;
    bool is_required = false;
    bool is_given = false;  // set by parse()

private:
    Option& range(const char* kind, uint64_t least, uint64_t most);
};

// Reads seconds, or a time with a unit.
std::optional<double> seconds_of(const std::string& text);

// The headings of `asterias --help`. The manual page has the commands in this order.
enum class Task : uint8_t {
    SetUp,
    Access,
    Try,
    Monitor,
    Manage,
    Transfer,
    Store,
    Messages,
    Coordinate,
    Services,
    Jobs,
    Agents,
    Learn,
};

struct Command {
    // Every command starts out with the option --help.
    Command(std::string_view own_name, std::string_view what);
    Command(const Command&) = delete;
    ~Command();

    Command& add(std::string_view own_name, std::string_view what, std::string_view below = "");

    // `names` are separated by commas, as in "-f,--follow". A name without a dash is positional.
    template <typename T>
    Option& option(std::string_view names, T& variable, std::string_view what) {
        return add_option(names, &variable, what);
    }
    // Adds an option that owns its variable. Read the value with then() or values().
    template <typename T = std::string>
    Option& option(std::string_view names, std::string_view what) {
        return option(names, states_.emplace_back().emplace<T>(), what);
    }
    Option& json(bool& variable, std::string_view what = "Print JSON");

    // Returns the command's single T, created on first use. Options can be bound to its fields.
    template <typename T>
    T& state() {
        for (std::any& each : states_)
            if (T* found = std::any_cast<T>(&each)) return *found;
        return states_.emplace_back().emplace<T>();
    }

    // Requires: the command has an option with this name.
    Option& at(std::string_view option_name);
    // These return null if there is no such subcommand.
    Command* find(std::string_view command_name);
    const Command* find(std::string_view command_name) const;
    std::string path() const;  // for example "asterias kv get"

    std::string name, help;
    std::string footer;  // printed at the end of --help; defaults to the parent's footer
    Task task = Task::Manage;
    Words suggested_for;  // a user who types one of these words is pointed to this command
    // Returns the exit code. A command without this function requires a subcommand.
    std::function<int()> run;
    // Replaces `run` for a command that parses its own arguments.
    std::function<int(const Words&)> run_unparsed;
    Command* parent = nullptr;
    std::list<Option> options;
    std::list<Command> commands;

private:
    Option& add_option(std::string_view names, Option::Variable variable, std::string_view what);

    std::list<std::any> states_;
};

Words split(std::string_view text, char separator);

// Parses a command line into the variables that a Command's options name.
// Threading: one thread.
struct Parsed {
    enum class Outcome : uint8_t { Run, Help, Version, Mistake };
    Outcome outcome = Outcome::Run;
    const Command* command = nullptr;  // the last subcommand named before any unexpected word
    std::string text;                  // the help text or the error message
    std::string unexpected;            // the first word that the command does not take
};
// `words` are the arguments without the program name. If `program` has the option --version, that
// option stops the parsing, as --help does.
Parsed parse(Command& program, const Words& words);

}  // namespace asterias::cli
