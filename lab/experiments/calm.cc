// Which commands of a program need coordination. By the CALM theorem, a program needs none exactly
// if it is monotone: no further input takes back a result. The commands of a file are taken to run
// on any replica and in any order, so the verdict on one depends on the others with the same key.
// The test is conservative: a command that is not known to be monotone needs coordination.
#include <algorithm>

#include "base/ascii.h"
#include "core/dynamo/effects.h"
#include "lab/experiments/experiments.h"
#include "proto/resp/command_table.h"
#include "proto/resp/inline_split.h"
#include "proto/resp/integer.h"

namespace asterias::lab {
namespace {

using crdt::Effect;

constexpr std::string_view kBlanks = " \t\v\f";

bool writes(Effect effect) { return effect <= Effect::Decides; }
bool counts(Effect effect) { return effect == Effect::Raises || effect == Effect::Lowers; }

struct Command {
    size_t line;
    std::string text;
    std::vector<std::string> words;  // the first in lower case
    std::vector<std::string> keys;
    bool all_keys;
    resp::CommandGroup type;
    Effect effect;
};

Effect effect_of_zadd(const std::vector<std::string>& words) {
    Effect effect = Effect::Overwrites;
    for (size_t i = 2; i < words.size(); ++i) {
        const std::string option = lower_case(words[i]);
        if (option == "nx" || option == "xx" || option == "incr") return Effect::Decides;
        if (option == "gt" || option == "lt")
            effect = option == "gt" ? Effect::Maximum : Effect::Minimum;
        else if (option != "ch")
            break;
    }
    return effect;
}

Effect effect_of(const resp::CommandSpec& spec, const std::vector<std::string>& words) {
    if (spec.by == resp::CommandClass::Batch) return Effect::Transaction;
    if (spec.name == "zadd") return effect_of_zadd(words);
    if (spec.name == "set" && words.size() > 3) return Effect::Decides;
    if (const crdt::EffectRow* row = crdt::row_listing(spec.name)) {
        if (!counts(row->effect) || words.size() == 2 || !words.back().starts_with('-'))
            return row->effect;
        return row->effect == Effect::Raises ? Effect::Lowers : Effect::Raises;
    }
    if (spec.by == resp::CommandClass::Local || spec.by == resp::CommandClass::Message)
        return Effect::None;
    return spec.flags & resp::kReadOnly ? Effect::Negates : Effect::Decides;
}

// The patterns of BY and GET name further keys. SORT is a write, and always needs coordination.
bool reads_by_pattern(const std::vector<std::string>& words) {
    return words[0] == "sort_ro" &&
           std::any_of(words.begin() + 2, words.end(),
                       [](const auto& word) { return word.contains('*'); });
}

// Blanks within quotes do not end a word.
size_t end_of_word(std::string_view line, size_t at) {
    for (char quote = 0; at < line.size() && (quote || !kBlanks.contains(line[at])); ++at) {
        const char c = line[at];
        if (!quote && (c == '"' || c == '\''))
            quote = c;
        else if (c == quote)
            quote = 0;
        else if (quote && c == '\\' && (quote == '"' || line.substr(at + 1).starts_with(quote)))
            ++at;
    }
    return std::min(at, line.size());
}

// A # that stands alone begins a comment, except as the pattern of SORT's GET.
std::string_view without_comment(std::string_view line) {
    size_t end = end_of_word(line, 0);
    const std::string name = lower_case(line.substr(0, end));
    bool is_pattern = false;
    for (size_t position = 1; end < line.size(); ++position) {
        const size_t begin = std::min(line.find_first_not_of(kBlanks, end), line.size());
        const std::string_view word = line.substr(begin, end_of_word(line, begin) - begin);
        if (word == "#" && !is_pattern) break;
        is_pattern =
            (name == "sort" || name == "sort_ro") && position > 1 && lower_case(word) == "get";
        end = begin + word.size();
    }
    return line.substr(0, end);
}

Result<Command> parse_command(size_t line, std::string_view text) {
    const auto refuse = [line](std::string_view why) {
        if (why.starts_with("ERR ")) why.remove_prefix(4);
        return fail(Errc::InvalidArgument,
                    "line " + std::to_string(line) + ": " +
                        std::string(why.substr(0, why.find(", with args"))) +
                        "; write one Redis command on each line, or # before a comment");
    };
    resp::Request request;
    if (text.contains('\0'))
        return refuse("it contains a zero byte, so the file is not UTF-8 text");
    if (!resp::split_inline(Bytes::copy(text), request) || request.empty())
        return refuse("unbalanced quotes");
    const auto resolved = resp::resolve_command(request);
    if (const auto* refused = std::get_if<resp::CommandRefused>(&resolved))
        return refuse(refused->text);
    const resp::CommandSpec& spec = *std::get<const resp::CommandSpec*>(resolved);
    const auto positions = resp::key_positions(spec, request);
    if (const auto* refused = std::get_if<resp::CommandRefused>(&positions))
        return refuse(refused->text);

    Command command{
        .line = line, .text = std::string(text), .all_keys = spec.by == resp::CommandClass::Span};
    for (const Bytes& word : request)
        command.words.push_back(command.words.empty() ? std::string(spec.name) : word.str());
    for (const size_t position : std::get<std::vector<size_t>>(positions))
        command.keys.push_back(command.words[position]);
    command.effect = effect_of(spec, command.words);
    command.type = spec.group;
    command.all_keys |= reads_by_pattern(command.words);
    if (int64_t step = 0; counts(command.effect) && command.words.size() > 2 &&
                          !resp::parse_integer(command.words.back(), step))
        return refuse("the last argument of " + command.words[0] + " must be a 64-bit integer");
    return command;
}

Result<std::vector<Command>> parse_commands(std::string_view text) {
    constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
    if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
    std::vector<Command> commands;
    for (size_t number = 1; !text.empty(); ++number) {
        std::string_view line = text.substr(0, text.find_first_of("\r\n"));
        const size_t ending = text.substr(line.size()).starts_with("\r\n") ? 2 : 1;
        text.remove_prefix(std::min(text.size(), line.size() + ending));
        line = line.substr(0, line.find_last_not_of(kBlanks) + 1);
        if (line.empty()) continue;
        line.remove_prefix(line.find_first_not_of(kBlanks));
        if (!line.starts_with('#'))
            commands.push_back(TRY(parse_command(number, without_comment(line))));
    }
    if (commands.empty())
        return fail(Errc::InvalidArgument,
                    "the file has no commands; write one on each line, such as: SADD tags red");
    return commands;
}

bool commute(const Command& one, const Command& other) {
    if (one.type != other.type) return false;
    if (one.effect == Effect::Overwrites) return one.words == other.words;
    return one.effect == other.effect || (counts(one.effect) && counts(other.effect));
}

// The writes of a program. For each key it keeps the first write and the first that differs from
// it in each sense, which is enough to name an opponent.
class Writes {
public:
    explicit Writes(const std::vector<Command>& commands) {
        for (const Command& command : commands) {
            if (!writes(command.effect)) continue;
            if (!any_) any_ = &command;
            if (command.all_keys) flush_ = &command;
            for (const std::string& key : command.keys) {
                OfKey& of = keys_[key];
                if (!of.first) of.first = &command;
                if (!of.conflicting && !commute(*of.first, command)) of.conflicting = &command;
                if (!of.opposite && of.first->effect != command.effect) of.opposite = &command;
            }
        }
    }

    // A write that keeps `command` from being monotone, or null.
    const Command* opponent(const Command& command) const {
        if (command.effect == Effect::None) return nullptr;
        if (command.all_keys) return any_;
        for (const std::string& key : command.keys) {
            const auto found = keys_.find(key);
            if (found == keys_.end()) continue;
            const auto [first, conflicting, opposite] = found->second;
            if (writes(command.effect) ? !commute(*first, command) : retracts(*first, command))
                return first;
            if (conflicting) return conflicting;
            if (opposite && command.effect == Effect::ReadsValue) return opposite;
        }
        return flush_;
    }

    bool touch(const Command& command) const {
        return std::ranges::any_of(command.keys,
                                   [this](const auto& key) { return keys_.contains(key); });
    }

private:
    struct OfKey {
        const Command *first = nullptr, *conflicting = nullptr, *opposite = nullptr;
    };

    static bool retracts(const Command& write, const Command& read) {
        using enum Effect;
        // A write of another type turns the answer into an error.
        if (read.type != resp::CommandGroup::Generic && read.type != write.type) return true;
        const bool one_way =
            counts(write.effect) || write.effect == Maximum || write.effect == Minimum;
        if (read.effect == Collects)
            return !one_way && write.effect != Adds && write.effect != Overwrites;
        return read.effect != ReadsValue || !one_way;
    }

    std::map<std::string, OfKey> keys_;
    const Command *any_ = nullptr, *flush_ = nullptr;
};

struct Judgement {
    bool coordinates;
    std::string reason;
};

Judgement judge(const Command& command, const Writes& program, bool in_transaction) {
    using enum Effect;
    const auto reason = [](Effect effect) { return std::string(crdt::row_of(effect).reason); };
    const Effect effect = in_transaction ? Transaction : command.effect;
    if (effect == Orders || effect == Decides || effect == Transaction)
        return {true, reason(effect)};
    if (const Command* opponent = program.opponent(command)) {
        const std::string other = opponent->words[0] + " in line " + std::to_string(opponent->line);
        return {true, writes(effect) ? "it may not commute with " + other
                                     : other + " can take back its answer"};
    }
    return {false, reason(effect == None || program.touch(command) ? effect : Negates)};
}

}  // namespace

Result<> run_calm(Lab& lab) {
    const std::vector<Command> commands = TRY(parse_commands(lab.settings.commands));
    const Writes program(commands);
    Table& table = lab.report.table("", {"line", "command", "coordination", "why"});
    size_t coordinated = 0;
    bool in_transaction = false;
    for (const Command& command : commands) {
        const auto [coordinates, reason] = judge(command, program, in_transaction);
        const std::string& name = command.words[0];
        if (name == "multi") in_transaction = true;
        if (name == "exec" || name == "discard" || name == "reset") in_transaction = false;
        coordinated += coordinates;
        table.add({command.line, command.text, coordinates ? "needed" : "none", reason});
    }
    table.title = "Commands that need coordination: " + std::to_string(coordinated) + " of " +
                  std::to_string(commands.size());
    lab.report.notes.emplace_back(
        "A client still needs coordination to act on the reply of a write, or on an absence.");
    return {};
}

}  // namespace asterias::lab
