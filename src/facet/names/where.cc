#include "facet/names/where.h"

#include <cmath>

#include "base/ascii.h"
#include "base/text.h"
#include "facet/names/path.h"
#include "wire/text.h"

namespace asterias::names {
namespace {

using Test = Condition::Test;

bool is_name_character(char c) { return wire::is_alphanumeric_or(c, "_-./"); }

bool is_value_character(char c) { return !std::string_view(" \t,()=<>!\"'").contains(c); }

std::optional<double> decimal_of(std::string_view text) {
    const auto number = to_number<double>(text);
    return number && std::isfinite(*number) ? number : std::nullopt;
}

class WhereParser {
public:
    explicit WhereParser(std::string_view text) : text_(text) {}

    Result<Where> parse() {
        Where where;
        if (rest().empty()) return where;
        do {
            if (where.conditions.size() == kConditionsMax)
                return fail(Errc::InvalidArgument,
                            "there are more than 32 conditions (service-conditions-max)");
            where.conditions.push_back(TRY(condition()));
        } while (take(","));
        if (!rest().empty()) return expected("a comma before the next condition");
        return where;
    }

private:
    // Without the blanks before it.
    std::string_view rest() {
        at_ = std::min(text_.size(), text_.find_first_not_of(" \t", at_));
        return text_.substr(at_);
    }
    bool take(std::string_view sign) {
        if (!rest().starts_with(sign)) return false;
        at_ += sign.size();
        return true;
    }
    std::string_view run_of(bool (*belongs)(char)) {
        const std::string_view left = rest();
        return {left.begin(), std::ranges::find_if_not(left, belongs)};
    }
    std::unexpected<Error> expected(const std::string& what) {
        const std::string found =
            rest().empty() ? "the end" : "'" + without_controls(rest().substr(0, 20)) + "'";
        return fail(Errc::InvalidArgument, "the conditions need " + what + " at character " +
                                               std::to_string(at_ + 1) + ", but have " + found);
    }

    Result<Condition> condition() {
        const bool is_negated = take("!");
        Condition made{.name = std::string(run_of(is_name_character))};
        if (!is_attribute_name(made.name)) return expected("the name of an attribute");
        at_ += made.name.size();
        if (is_negated) made.test = Test::Absent;
        if (is_negated || rest().empty() || rest()[0] == ',') return made;
        constexpr std::pair<std::string_view, Test> kSigns[] = {
            {"==", Test::In},  {"=", Test::In},       {"!=", Test::NotIn}, {"<=", Test::AtMost},
            {"<", Test::Less}, {">=", Test::AtLeast}, {">", Test::Greater}};
        for (const auto& [sign, test] : kSigns) {
            if (!take(sign)) continue;
            made.test = test;
            if (test > Test::NotIn)
                made.number = TRY(number());
            else
                made.values.push_back(TRY(value()));
            return made;
        }
        const std::string_view word = run_of(is_name_character);
        if (word != "in" && word != "notin") return expected("=, !=, <, <=, >, >=, in or notin");
        at_ += word.size();
        made.test = word == "in" ? Test::In : Test::NotIn;
        made.values = TRY(list());
        return made;
    }

    Result<std::vector<std::string>> list() {
        if (!take("(")) return expected("a list such as (a, b)");
        std::vector<std::string> values;
        do {
            values.push_back(TRY(value()));
        } while (take(","));
        if (!take(")")) return expected("a comma or the closing bracket");
        std::ranges::sort(values);
        values.erase(std::ranges::unique(values).begin(), values.end());
        return values;
    }

    Result<double> number() {
        const std::string_view word = run_of(is_value_character);
        const auto number = decimal_of(word);
        if (!number) return expected("a number");
        at_ += word.size();
        return *number;
    }

    Result<std::string> value() {
        if (!take("\"")) {
            const std::string_view word = run_of(is_value_character);
            if (word.empty()) return expected("a value, plain or in double quotes,");
            at_ += word.size();
            return std::string(word);
        }
        for (std::string text; at_ < text_.size();) {
            const char next = text_[at_++];
            if (next == '"') return text;
            text += next == '\\' && at_ < text_.size() ? text_[at_++] : next;
        }
        return expected("the closing quote");
    }

    const std::string_view text_;
    size_t at_ = 0;
};

}  // namespace

bool is_attribute_name(std::string_view text) {
    return !text.empty() && text.size() <= kLabelBytesMax &&
           std::ranges::all_of(text, is_name_character);
}

bool Condition::holds(const std::string* value) const {
    if (!value) return test == Test::Absent || test == Test::NotIn;
    if (test == Test::Present || test == Test::Absent) return test == Test::Present;
    if (test == Test::In || test == Test::NotIn)
        return std::ranges::binary_search(values, *value) == (test == Test::In);
    const auto own = decimal_of(*value);
    if (!own) return false;
    if (*own == number) return test == Test::AtMost || test == Test::AtLeast;
    return (*own < number) == (test == Test::Less || test == Test::AtMost);
}

Result<Where> Where::parse(std::string_view text) {
    if (text.size() > kWhereBytesMax)
        return fail(Errc::InvalidArgument,
                    "the conditions have more than 4096 bytes (service-where-bytes-max)");
    return WhereParser(text).parse();
}

bool Where::holds(const Instance& instance) const {
    return std::ranges::all_of(conditions, [&](const Condition& condition) {
        return condition.holds(instance.attribute(condition.name));
    });
}

}  // namespace asterias::names
