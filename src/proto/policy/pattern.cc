#include "proto/policy/pattern.h"

#include <algorithm>

#include "base/ascii.h"

namespace asterias::policy {
namespace {

constexpr char16_t kStar = 256, kOneCharacter = 257, kNextVariable = 258;

char16_t unit_of(char byte) { return static_cast<unsigned char>(byte); }
bool is_literal(char16_t unit) { return unit < kStar; }

std::string_view without_spaces(std::string_view text) {
    while (text.starts_with(' '))
        text.remove_prefix(1);
    return text.substr(0, text.find_last_not_of(' ') + 1);
}

Truth match_units(std::u16string_view units, std::string_view text, bool ignores_case,
                  int64_t& steps_left) {
    const auto is_same = [ignores_case](char16_t unit, char byte) {
        if (!ignores_case || !is_literal(unit)) return unit == unit_of(byte);
        return lower_letter(static_cast<char>(unit)) == lower_letter(byte);
    };
    size_t next = 0, at = 0, after_star = 0, star_end = 0;
    while (at < text.size() || next < units.size()) {
        if (--steps_left < 0) return Truth::Maybe;
        const bool has_unit = next < units.size();
        if (has_unit && units[next] == kStar) {
            after_star = ++next;
            star_end = at;
            if (next == units.size()) return Truth::Yes;
        } else if (at == text.size()) {
            return Truth::No;
        } else if (has_unit && units[next] == kOneCharacter) {
            for (++next, ++at; at < text.size() && (text[at] & 0xC0) == 0x80; --steps_left)
                ++at;
        } else if (has_unit && is_same(units[next], text[at])) {
            ++next;
            ++at;
        } else if (after_star > 0) {
            next = after_star;
            at = ++star_end;
        } else {
            return Truth::No;
        }
    }
    return Truth::Yes;
}

// Compares only up to the first mark, so the answer may be true without need.
bool may_begin(std::u16string_view units, std::string_view prefix) {
    const auto [unit, byte] = std::ranges::mismatch(units, prefix, {}, {}, unit_of);
    return byte == prefix.end() || (unit != units.end() && !is_literal(*unit));
}

}  // namespace

Result<Pattern> Pattern::parse(std::string_view text, Syntax syntax) {
    Pattern pattern;
    pattern.ignores_case_ = syntax.ignores_case;
    while (!text.empty()) {
        if (syntax.has_variables && take_prefix(text, "${")) {
            const size_t end = text.find('}');
            if (end == std::string_view::npos)
                return fail(Errc::InvalidArgument, "a variable begins with ${ and lacks its }");
            TRY(pattern.add_variable(text.substr(0, end)));
            text.remove_prefix(end + 1);
            continue;
        }
        const bool is_wild = syntax.has_wildcards && (text[0] == '*' || text[0] == '?');
        pattern.units_ += !is_wild ? unit_of(text[0]) : text[0] == '*' ? kStar : kOneCharacter;
        text.remove_prefix(1);
    }
    return pattern;
}

// `inside` is a character to be taken literally, a key, or a key with a fallback: key, 'text'.
Result<void> Pattern::add_variable(std::string_view inside) {
    if (inside == "*" || inside == "?" || inside == "$") {
        units_ += unit_of(inside[0]);
        return {};
    }
    const size_t comma = std::min(inside.find(','), inside.size());
    std::string key = lower_case(without_spaces(inside.substr(0, comma)));
    const std::string_view rest = without_spaces(inside.substr(std::min(comma + 1, inside.size())));
    const bool has_fallback = rest.size() >= 2 && rest.starts_with('\'') && rest.ends_with('\'');
    const auto source = source_of(key);
    if (!source || (!rest.empty() && !has_fallback))
        return fail(Errc::InvalidArgument,
                    "Asterias does not support the variable ${" + std::string(inside) + "}");
    variables_.push_back({std::move(key), *source, std::nullopt});
    if (has_fallback) variables_.back().fallback = rest.substr(1, rest.size() - 2);
    units_ += kNextVariable;
    return {};
}

// A value is taken literally, so a user named * gets nothing from that name.
Truth Pattern::resolve(std::u16string& resolved, Inquiry& inquiry) const {
    auto variable = variables_.begin();
    inquiry.steps_left -= std::ssize(units_);
    for (const char16_t unit : units_) {
        if (unit != kNextVariable) {
            resolved += unit;
            continue;
        }
        const auto values = inquiry.values_of(variable->key, variable->source);
        if (!values) return Truth::Maybe;
        if (values->size() != 1 && !variable->fallback) return Truth::No;
        const std::string_view value =
            values->size() == 1 ? values->front() : std::string_view(*variable->fallback);
        inquiry.steps_left -= std::ssize(value);
        if (inquiry.steps_left < 0) return Truth::Maybe;
        std::ranges::transform(value, std::back_inserter(resolved), unit_of);
        ++variable;
    }
    return Truth::Yes;
}

Truth Pattern::matches(std::string_view text, Inquiry& inquiry) const {
    if (variables_.empty()) return match_units(units_, text, ignores_case_, inquiry.steps_left);
    std::u16string resolved;
    const Truth is_known = resolve(resolved, inquiry);
    if (is_known != Truth::Yes) return is_known;
    return match_units(resolved, text, ignores_case_, inquiry.steps_left);
}

Truth Pattern::matches_under(std::string_view prefix, Inquiry& inquiry) const {
    std::u16string resolved;
    const Truth is_known = resolve(resolved, inquiry);
    if (is_known != Truth::Yes) return is_known;
    if (!may_begin(resolved, prefix)) return Truth::No;
    if (!resolved.ends_with(kStar)) return Truth::Maybe;
    return std::max(Truth::Maybe, match_units(resolved, prefix, ignores_case_, inquiry.steps_left));
}

bool Pattern::may_begin_with(std::string_view prefix) const { return may_begin(units_, prefix); }

bool Pattern::is_fixed() const { return std::ranges::all_of(units_, is_literal); }

}  // namespace asterias::policy
