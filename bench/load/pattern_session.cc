#include "load/pattern_session.h"

#include <charconv>
#include <sstream>

#include "base/prng.h"
#include "tool/load/replies.h"

namespace asterias::load {
namespace {

constexpr uint64_t kDrawnMax = 1'000'000'000'000'000;  // exact as a score

// Text, and the placeholder that follows it.
struct Piece {
    std::string text;
    char source = 0;  // 'n', 'r', 'v', or 0 for no placeholder
    char operation = '+';
    uint64_t operand = 0;

    uint64_t applied_to(uint64_t number) const {
        if (operation == '+') return number + operand;
        return operation == '/' ? number / operand : number % operand;
    }
};
using Word = std::vector<Piece>;
using Command = std::vector<Word>;

bool parse_placeholder(std::string_view name, Piece& piece) {
    if (name.empty()) return false;
    piece.source = name[0];
    if (name == "value" || name == "n" || name == "r") return true;
    if (name.size() < 3 || (name[0] != 'n' && name[0] != 'r')) return false;
    piece.operation = name[1];
    return std::string_view("+/%").contains(name[1]) &&
           std::from_chars(name.begin() + 2, name.end(), piece.operand).ptr == name.end() &&
           piece.operand > 0;
}

Result<Word> parse_word(std::string_view text) {
    Word word;
    while (!text.empty()) {
        const size_t open = text.find('{'), close = text.find('}', open);
        word.push_back({std::string(text.substr(0, open))});
        if (open == text.npos) break;
        if (close == text.npos ||
            !parse_placeholder(text.substr(open + 1, close - open - 1), word.back()))
            return fail(Errc::InvalidArgument, "unknown placeholder in " + std::string(text));
        text.remove_prefix(close + 1);
    }
    return word;
}

class PatternSession : public Session {
public:
    PatternSession(std::vector<Command> commands, uint64_t seed)
        : commands_(std::move(commands)), prng_(seed) {}

    void greet(std::string&) override {}

    void ask(const Request& request, std::string& out) override {
        uint64_t number = 0;
        std::from_chars(request.key.begin() + request.key.find(':') + 1, request.key.end(), number);
        const uint64_t drawn = prng_.below(kDrawnMax);
        std::string text;
        for (const Command& command : commands_) {
            out.append("*").append(std::to_string(command.size())).append("\r\n");
            for (const Word& word : command) {
                text.clear();
                for (const Piece& piece : word) {
                    text += piece.text;
                    if (piece.source == 'v') text += request.value;
                    if (piece.source == 'n') text += std::to_string(piece.applied_to(number));
                    if (piece.source == 'r') text += std::to_string(piece.applied_to(drawn));
                }
                out.append("$").append(std::to_string(text.size())).append("\r\n");
                out.append(text).append("\r\n");
            }
        }
    }

    size_t receive(const Bytes& input, std::string&, Finished& finished) override {
        return read_replies(parser_, input, finished,
                            [&](const resp::Value& value) { take(value, finished); });
    }

private:
    void take(const resp::Value& value, Finished& finished) {
        using enum resp::ValueKind;
        const bool is_wait = commands_[answered_][0][0].text == "WAIT";
        if (value.is_error() || value.kind == Null || (is_wait && value.integer == 0) ||
            (value.kind == Array && value.items.empty())) {
            failed_ = true;
            if (finished.first_failure.empty()) finished.first_failure = value.describe();
        }
        if (++answered_ < commands_.size()) return;
        answered_ = 0;
        if (std::exchange(failed_, false)) finished.failed.push_back(finished.done);
        finished.done++;
    }

    const std::vector<Command> commands_;
    Prng prng_;
    resp::ReplyParser parser_;
    size_t answered_ = 0;  // commands of the oldest operation
    bool failed_ = false;  // one of them
};

}  // namespace

Result<MakeSession> pattern_sessions(const std::string& pattern, uint64_t seed) {
    std::vector<Command> commands;
    std::istringstream lines(pattern);
    for (std::string line; std::getline(lines, line, ';');) {
        Command command;
        std::istringstream words(line);
        for (std::string word; words >> word;)
            command.push_back(TRY(parse_word(word)));
        if (!command.empty()) commands.push_back(std::move(command));
    }
    if (commands.empty()) return fail(Errc::InvalidArgument, "--commands names no command");
    return [commands, seeds = Prng(seed)](const std::string&) mutable {
        return std::make_unique<PatternSession>(commands, seeds.next());
    };
}

}  // namespace asterias::load
