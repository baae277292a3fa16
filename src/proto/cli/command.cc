#include "proto/cli/command.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ranges>

#include <CLI/CLI.hpp>

#include "base/ascii.h"
#include "base/check.h"
#include "base/text.h"
#include "base/units/units.h"

namespace asterias::cli {
namespace {

std::string short_text(double number) {
    char text[32];
    std::snprintf(text, sizeof text, "%g", number);
    return text;
}

Words words_in(bool is_on) { return {is_on ? "true" : "false"}; }
Words words_in(const std::string& text) { return {text}; }
Words words_in(const Words& words) { return words; }
Words words_in(double number) { return {short_text(number)}; }
Words words_in(std::unsigned_integral auto number) { return {std::to_string(number)}; }
template <typename T>
Words words_in(const std::optional<T>& value) {
    return value ? words_in(*value) : Words();
}

template <typename T>
constexpr const char* kTypeName = std::is_same_v<T, bool>       ? ""
                                  : std::is_integral_v<T>       ? "UINT"
                                  : std::is_floating_point_v<T> ? "FLOAT"
                                                                : "TEXT";
template <typename T>
constexpr const char* kTypeName<std::optional<T>> = kTypeName<T>;

Option& add_choices(Option& option, const Words& words, bool ignores_case) {
    const std::string set = "{" + join_text(words, ",") + "}";
    option.choices = words;
    const auto choose = [=](std::string& value) {
        for (const std::string& word : words)
            if (ignores_case ? lower_case(word) == lower_case(value) : word == value) {
                value = word;
                return std::string();
            }
        return value + " not in " + set;
    };
    return option.check(choose, set);
}

// Sets a field and returns the option, so that each setter below is a single statement.
Option& with(Option& option, auto& field, auto value) {
    field = std::move(value);
    return option;
}

CLI::Option* add_to(CLI::App& app, const Option& option) {
    const std::string names = join_text(option.names, ",");
    const auto add = [&]<typename T>(T* variable) {
        if constexpr (std::is_same_v<T, bool>)
            return app.add_flag(names, *variable, option.help);
        else
            return app.add_option(names, *variable, option.help);
    };
    return std::visit(add, option.variable);
}

void declare(CLI::App& app, const Option& option) {
    CLI::Option* added = add_to(app, option);
    added->type_name(option.type_name + option.labels)->default_str(option.default_text);
    added->required(option.is_required)->delimiter(option.delimiter);
    if (!option.group_name.empty()) added->group(option.group_name);
    if (option.word_count)
        added->expected(option.word_count->first, option.word_count->second);
    else if (option.is_list() && !option.is_positional())
        added->allow_extra_args(false);
    // CLI11 runs transformations in reverse order of addition.
    for (auto check = option.checks.rbegin(); check != option.checks.rend(); ++check)
        added->transform(CLI::Validator(*check, ""));
}

// The options of all commands would take much of a short command's time. So a command whose name is
// not among the words gets only its name and its help.
void declare(CLI::App& app, const Command& command, const Words& words) {
    if (!command.footer.empty()) app.footer(command.footer);
    app.require_subcommand(!command.run && !command.commands.empty(), 1);
    for (const Option& option : command.options)
        if (option.names[0] == "--version" && !command.parent)
            app.set_version_flag("--version", std::string())->description(option.help);
        else if (option.names[0] != "--help")  // CLI11 adds --help itself
            declare(app, option);
    for (const Option& option : command.options) {
        for (const std::string& other : option.needed)
            app.get_option(option.names[0])->needs(app.get_option(other));
        for (const std::string& other : option.excluded)
            app.get_option(option.names[0])->excludes(app.get_option(other));
    }
    for (const Command& below : command.commands) {
        CLI::App* added = app.add_subcommand(below.name, below.help);
        if (std::ranges::count(words, below.name) > 0) declare(*added, below, words);
    }
}

// CLI11 orders the options behind these labels by their addresses, which differ from run to run.
class SortedHelp final : public CLI::Formatter {
public:
    std::string make_option_opts(const CLI::Option* option) const override {
        std::string text = Formatter::make_option_opts(option);
        for (const auto& [label, others] : {std::pair(" Needs: ", option->get_needs()),
                                            std::pair(" Excludes: ", option->get_excludes())}) {
            Words names;
            for (const CLI::Option* other : others)
                names.push_back(other->get_name());
            std::ranges::sort(names);
            const std::string sorted = label + join_text(names, " ");
            if (!names.empty()) text.replace(text.rfind(label), sorted.size(), sorted);
        }
        return text;
    }
};

void report_given(const CLI::App& app, Command& command) {
    for (Option& option : command.options) {
        option.is_given = app.count(option.names[0]) > 0;
        if (!option.is_given || !option.on_value) continue;
        for (const std::string& value : option.values())
            if (!option.is_flag() || value == "true") option.on_value(value);
    }
    for (const CLI::App* below : app.get_subcommands())
        report_given(*below, *command.find(below->get_name()));
}

}  // namespace

Option& Option::required(bool is_so) { return with(*this, is_required, is_so); }
Option& Option::takes(int least, int most) {
    return with(*this, word_count, std::pair(least, most));
}
Option& Option::separated_by(char separator) { return with(*this, delimiter, separator); }
Option& Option::then(Take take) { return with(*this, on_value, std::move(take)); }
Option& Option::type(std::string_view name) { return with(*this, type_name, name); }
Option& Option::group(std::string_view heading) { return with(*this, group_name, heading); }
Option& Option::by_default(std::string_view text) { return with(*this, default_text, text); }
Option& Option::shows_default() { return by_default(join_text(values(), ",")); }
Option& Option::one_of(const Words& words) { return add_choices(*this, words, false); }
Option& Option::one_of_any_case(const Words& words) { return add_choices(*this, words, true); }

Option& Option::needs(std::string_view other) {
    needed.emplace_back(other);
    return *this;
}

Option& Option::excludes(std::string_view other) {
    excluded.emplace_back(other);
    return *this;
}

Option& Option::hides_choices() {
    choices.clear();
    return with(*this, labels, "");
}

Option& Option::check(Check check, std::string_view label) {
    if (!label.empty()) labels.append(":").append(label);
    checks.push_back(std::move(check));
    return *this;
}

// An empty argument usually comes from an unset shell variable.
Option& Option::not_empty() {
    return check(
        [](const std::string& value) { return value.empty() ? "the value is empty" : ""; });
}

Option& Option::range(const char* kind, uint64_t least, uint64_t most) {
    const std::string from = std::to_string(least), to = std::to_string(most);
    const auto is_within = [=](const std::string& value) {
        char* end = nullptr;
        const uint64_t number = std::strtoull(value.c_str(), &end, 0);
        const bool fits = !value.empty() && !*end && number >= least && number <= most;
        return fits ? "" : "Value " + value + " not in range " + from + " to " + to;
    };
    return check(is_within, kind + (" in [" + from + " - " + to + "]"));
}

Option& Option::seconds(double least, double most) {
    return type("TIME").check([=](std::string& value) {
        const double time = seconds_of(value).value_or(-1);
        const bool fits = time >= least && time <= most;  // false for NaN
        if (fits) value = std::to_string(time);
        return fits ? ""
                    : "takes seconds from " + short_text(least) + " to " + short_text(most) +
                          ", not '" + value + "'; a time may have a unit, such as 500ms, 30s or 2h";
    });
}

Option& Option::time_in(Duration unit) {
    const auto each = static_cast<uint64_t>(unit / milliseconds(1));
    return type("TIME").check([each](std::string& value) {
        if (value.find_first_not_of("0123456789") == value.npos) return std::string();
        const auto millis = units::millis_of(value);
        if (!millis) return "takes a time such as 500ms, 30s or 2h, not '" + value + "'";
        value = std::to_string(*millis / each + (*millis % each != 0));
        return std::string();
    });
}

Option& Option::size(const char* least, const char* most) {
    return type("SIZE").check([=](std::string& value) {
        const auto bytes = units::bytes_of(value);
        if (!bytes || bytes < units::bytes_of(least) || bytes > units::bytes_of(most))
            return std::string("takes a size from ") + least + " to " + most + ", not '" + value +
                   "'";
        value = std::to_string(*bytes);
        return std::string();
    });
}

Words Option::values() const {
    return std::visit([](const auto* value) { return words_in(*value); }, variable);
}

std::optional<double> seconds_of(const std::string& text) {
    char* end = nullptr;
    const double number = std::strtod(text.c_str(), &end);
    if (!text.empty() && !*end) return number;
    return units::millis_of(text).transform(
        [](uint64_t ms) { return static_cast<double>(ms) / 1000; });
}

Command::Command(std::string_view own_name, std::string_view what) : name(own_name), help(what) {
    option<bool>("-h,--help", "Print this help message and exit");
}

Command::~Command() = default;

Command& Command::add(std::string_view own_name, std::string_view what, std::string_view below) {
    Command& command = commands.emplace_back(own_name, what);
    command.footer = below;
    command.parent = this;
    return command;
}

Option& Command::add_option(std::string_view names, Option::Variable variable,
                            std::string_view what) {
    Option& added = options.emplace_back();
    added.names = split(names, ',');
    const auto is_short = [](const std::string& each) { return each[0] == '-' && each[1] != '-'; };
    if (is_short(added.names[0])) std::ranges::rotate(added.names, added.names.begin() + 1);
    added.variable = variable;
    added.help = what;
    return added.type(std::visit([]<typename T>(T*) { return kTypeName<T>; }, variable));
}

Option& Command::json(bool& variable, std::string_view what) {
    return option("--json", variable, what);
}

Option& Command::at(std::string_view option_name) {
    const auto found = std::ranges::find_if(options, [=](const Option& each) {
        return std::ranges::count(each.names, option_name) > 0;
    });
    CHECK(found != options.end(), "a declaration names only options that it has added");
    return *found;
}

Command* Command::find(std::string_view command_name) {
    const auto found = std::ranges::find(commands, command_name, &Command::name);
    return found == commands.end() ? nullptr : &*found;
}

const Command* Command::find(std::string_view command_name) const {
    return const_cast<Command*>(this)->find(command_name);
}

std::string Command::path() const { return parent ? parent->path() + " " + name : name; }

Words split(std::string_view text, char separator) {
    Words words;
    for (const auto word : std::views::split(text, separator))
        words.emplace_back(word.begin(), word.end());
    return words;
}

Parsed parse(Command& program, const Words& words) {
    using enum Parsed::Outcome;
    CLI::App app(program.help, program.name);
    app.formatter(std::make_shared<SortedHelp>());
    declare(app, program, words);
    Parsed parsed{.command = &program};
    try {
        app.parse(Words(words.rbegin(), words.rend()));
        report_given(app, program);
    } catch (const CLI::CallForHelp&) {
        parsed = {Help, &program, app.help()};
    } catch (const CLI::CallForVersion&) {
        parsed.outcome = Version;
    } catch (const CLI::ParseError& error) {
        parsed = {Mistake, &program, error.what()};
    }
    const CLI::App* at = &app;
    while ((parsed.outcome == Run || at->remaining().empty()) && !at->get_subcommands().empty()) {
        at = at->get_subcommands().front();
        parsed.command = parsed.command->find(at->get_name());
    }
    if (!at->remaining().empty()) parsed.unexpected = at->remaining().front();
    return parsed;
}

}  // namespace asterias::cli
