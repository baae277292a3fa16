#include "facet/json/path.h"

#include <charconv>

#include "wire/json/json.h"
#include "wire/json/tokens.h"

namespace asterias::rejson {
namespace {

struct WrongSyntax : Refusal {
    using Refusal::Refusal;
};

bool is_digit(char c) { return c >= '0' && c <= '9'; }

bool is_in_name(char c) {
    constexpr std::string_view kMarks = "-_`~+#%$^/:";
    return is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || kMarks.contains(c);
}

// Recursive descent without backtracking. Spaces may stand between any two tokens.
class PathReader {
public:
    PathReader(Workspace& work, std::string_view text) : work_(work), text_(text) {}

    std::vector<Step> path() {
        take("$");
        std::vector<Step> all = steps();
        if (at_ < text_.size()) expected("'.', '..', '['");
        return all;
    }

private:
    [[noreturn]] void expected(std::string_view what) const {
        throw WrongSyntax("Error occurred at position " + std::to_string(at_) +
                          ", expected one of the following: " + std::string(what));
    }
    char here() const { return at_ < text_.size() ? text_[at_] : '\0'; }
    char next() {
        while (here() == ' ')
            ++at_;
        return here();
    }
    bool take(std::string_view token) {
        next();
        if (!text_.substr(at_).starts_with(token)) return false;
        at_ += token.size();
        return true;
    }
    void demand(std::string_view token) {
        if (!take(token)) expected("'" + std::string(token) + "'");
    }
    std::string_view take_while(bool (*test)(char)) {
        const size_t from = at_;
        while (test(here()))
            ++at_;
        return text_.substr(from, at_ - from);
    }
    std::string_view token_of(std::string_view text) {
        std::string token;
        json::append_string_token(token, text);
        work_.hold(sizeof(std::string_view));
        return work_.keep(token);
    }

    std::vector<Step> steps() {
        std::vector<Step> all;
        if (next() == '*' || is_in_name(next())) all.push_back(child());
        while (next() == '.' || next() == '[') {
            work_.hold(2 * sizeof(Step));
            if (take(".."))
                all.push_back({.form = Step::Form::Below});
            else
                take(".");
            all.push_back(child());
        }
        return all;
    }

    Step child() {
        if (take("*")) return {.form = Step::Form::All};
        if (take("[")) {
            Step step = bracket();
            demand("]");
            return step;
        }
        const std::string_view name = take_while(is_in_name);
        if (name.empty()) expected("<string>, '*', '['");
        return {.form = Step::Form::Names, .names = {token_of(name)}};
    }

    Step bracket() {
        if (take("*")) return {.form = Step::Form::All};
        Step step{.form = Step::Form::Names};
        if (take("?")) {
            step.form = Step::Form::Filter;
            step.filter.push_back(joined(Condition::Form::Any));
        } else if (next() == '"' || next() == '\'') {
            do {
                step.names.push_back(string());
            } while (take(","));
        } else {
            const int64_t first = next() == ':' ? 0 : integer();
            if (take(":")) return slice(first);
            step = {.form = Step::Form::Indexes, .indexes = {first}};
            while (take(","))
                step.indexes.push_back(integer());
        }
        return step;
    }

    Step slice(int64_t from) {
        const int64_t to = next() == ':' || next() == ']' ? INT64_MAX : integer();
        const int64_t stride = take(":") && next() != ']' ? integer() : 1;
        if (stride < 1) expected("a step above 0");
        return {.form = Step::Form::Slice, .indexes = {from, to, stride}};
    }

    std::string_view integer_text() {
        const size_t sign = take("-"), from = at_ - sign;
        const std::string_view digits = take_while(is_digit);
        if (digits.empty() || (digits.size() > 1 && digits[0] == '0'))
            expected("'<string>[,<string>,...]', '<number>', ['start:end:steps'], '*'");
        return text_.substr(from, at_ - from);
    }

    int64_t integer() {
        const std::string_view digits = integer_text();
        int64_t number = digits[0] == '-' ? INT64_MIN : INT64_MAX;  // stays if it is out of range
        std::from_chars(digits.data(), digits.data() + digits.size(), number);
        work_.hold(sizeof number);
        return number;
    }

    // A backslash may only escape itself and the quote.
    std::string_view string() {
        const char quote = next();
        if (quote != '"' && quote != '\'') expected("<string>");
        std::string text;
        for (++at_; here() != quote; ++at_) {
            const bool is_escape = here() == '\\';
            at_ += is_escape;
            if (at_ >= text_.size() || (is_escape && here() != quote && here() != '\\'))
                expected("the closing quote, or a backslash before a quote or a backslash");
            text += here();
        }
        ++at_;
        return token_of(text);
    }

    Condition joined(Condition::Form form) {
        const bool is_any = form == Condition::Form::Any;
        if (is_any && ++depth_ > kPathDepthMax)
            refuse("ERR the path has more than 32 nested conditions (jsonpath-depth-max)");
        Condition all{.form = form};
        do {
            work_.hold(sizeof(Condition) + 2 * sizeof(Term));
            all.parts.push_back(is_any ? joined(Condition::Form::All) : test());
        } while (take(is_any ? "||" : "&&"));
        depth_ -= is_any;
        if (all.parts.size() == 1) return std::move(all.parts[0]);
        return all;
    }

    Condition test() {
        using enum Condition::Form;
        constexpr std::pair<std::string_view, Condition::Form> kOperators[] = {
            {">=", AtLeast}, {">", Above},    {"<=", AtMost}, {"<", Below},
            {"==", Equal},   {"!=", Unequal}, {"=~", Regex}};
        if (take("(")) {
            Condition inner = joined(Any);
            demand(")");
            return inner;
        }
        Condition made{.form = Exists};
        made.terms.push_back(term());
        for (const auto& [sign, form] : kOperators) {
            if (!take(sign)) continue;
            made.form = form;
            made.terms.push_back(term());
            break;
        }
        return made;
    }

    Term term() {
        if (take("@")) return {.form = Term::Form::FromCurrent, .steps = steps()};
        if (take("$")) return {.form = Term::Form::FromRoot, .steps = steps()};
        if (next() == '"' || next() == '\'') return {.literal = {.text = string()}};
        for (const std::string_view word : {"true", "false", "null"})
            if (take(word)) return {.literal = {.text = word}};
        if (next() != '-' && !is_digit(next())) expected("'@', '$', '<number>', <string>, '('");
        const size_t from = at_;
        integer_text();
        if (here() == '.') {
            ++at_;
            if (take_while(is_digit).empty()) expected("'<number>'");
        }
        return {.literal = {.text = work_.keep(text_.substr(from, at_ - from))}};
    }

    Workspace& work_;
    const std::string_view text_;
    size_t at_ = 0, depth_ = 0;
};

}  // namespace

Path::Path(std::string_view given)
    : text(given), is_legacy(given != "$" && !given.starts_with("$.") && !given.starts_with("$[")) {
    if (given == ".")
        text = "$";
    else if (is_legacy)
        text.insert(0, given.starts_with('.') ? "$" : "$.");
}

std::vector<Step> compile(Workspace& work, const Path& path) {
    work.spend(path.text.size() * kValueWork);
    if (!json::is_utf8(path.text)) refuse(kNotText);
    return PathReader(work, path.text).path();
}

std::optional<std::vector<Step>> compile_if_valid(Workspace& work, const Path& path) {
    constexpr uint64_t kThrowWork = 8192;
    try {
        return compile(work, path);
    } catch (const WrongSyntax&) {
        work.spend(kThrowWork);
        return std::nullopt;
    }
}

}  // namespace asterias::rejson
