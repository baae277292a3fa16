#include "proto/policy/condition.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <ranges>
#include <string>

#include "base/ascii.h"
#include "wire/text.h"

namespace asterias::policy {
namespace {

constexpr char16_t kStar = 256, kOneCharacter = 257, kNextVariable = 258;

char16_t unit_of(char byte) { return static_cast<unsigned char>(byte); }
bool is_literal(char16_t unit) { return unit < kStar; }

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

constexpr std::string_view kMappedStart{"\0\0\0\0\0\0\0\0\0\0\xFF\xFF", 12};
constexpr size_t kMappedBits = 96;

bool is_ipv4(const Network& network) {
    return network.bits >= kMappedBits &&
           std::equal(kMappedStart.begin(), kMappedStart.end(), network.bytes.begin(),
                      [](char a, uint8_t b) { return static_cast<uint8_t>(a) == b; });
}

std::optional<std::string> ipv4_bytes(std::string_view text) {
    std::string bytes;
    for (const auto part : std::views::split(text, '.')) {
        const auto byte = to_number<uint8_t>(std::string_view(part));
        if (!byte) return std::nullopt;
        bytes += static_cast<char>(*byte);
    }
    return bytes.size() == 4 ? std::optional(bytes) : std::nullopt;
}

// Reads the groups on one side of "::".
std::optional<std::string> group_bytes(std::string_view text) {
    std::string bytes;
    for (const auto part : std::views::split(text, ':')) {
        const std::string_view group(part);
        if (const auto number = to_number<uint16_t>(group, 16))
            bytes += {static_cast<char>(*number >> 8), static_cast<char>(*number)};
        else if (const auto mapped = ipv4_bytes(group))
            bytes += *mapped;
        else
            return std::nullopt;
    }
    return bytes;
}

std::optional<std::string> address_bytes(std::string_view text) {
    if (!text.contains(':')) {
        const auto bytes = ipv4_bytes(text);
        return bytes ? std::optional(std::string(kMappedStart) + *bytes) : std::nullopt;
    }
    const size_t gap = text.find("::");
    if (gap == std::string_view::npos) return group_bytes(text);
    const auto left = group_bytes(text.substr(0, gap)), right = group_bytes(text.substr(gap + 2));
    if (!left || !right || left->size() + right->size() > 14) return std::nullopt;
    return *left + std::string(16 - left->size() - right->size(), '\0') + *right;
}

// Takes `before` and then a number of exactly so many digits from the front of the text.
std::optional<unsigned> take_digits(std::string_view& text, std::string_view before, size_t count) {
    if (!text.starts_with(before) || text.size() < before.size() + count) return std::nullopt;
    const auto number = to_number<unsigned>(text.substr(before.size(), count));
    if (number) text.remove_prefix(before.size() + count);
    return number;
}

// Reads "T12:00:00.000+01:00" as the seconds since midnight in UTC.
std::optional<double> time_of_day_in(std::string_view text) {
    const auto hour = take_digits(text, "T", 2), minute = take_digits(text, ":", 2);
    const unsigned second = take_digits(text, ":", 2).value_or(0);
    if (!hour || !minute || *hour > 23 || *minute > 59 || second > 60) return std::nullopt;
    if (take_prefix(text, "."))
        text.remove_prefix(std::min(text.find_first_not_of("0123456789"), text.size()));
    const double local = *hour * 3600 + *minute * 60 + second;
    if (text.empty() || text == "Z") return local;
    const bool is_ahead = text.starts_with('+');
    const auto hours = take_digits(text, is_ahead ? "+" : "-", 2);
    const auto minutes = take_digits(text, ":", 2);
    if (!hours || !minutes || !text.empty()) return std::nullopt;
    return local + (is_ahead ? -60.0 : 60.0) * (*hours * 60 + *minutes);
}

using Type = Condition::Type;
using enum Condition::Order;

constexpr Condition::Operator kOperators[] = {
    {"StringEquals", Type::Equal},
    {"StringNotEquals", Type::Equal, true},
    {"StringEqualsIgnoreCase", Type::EqualInAnyCase},
    {"StringNotEqualsIgnoreCase", Type::EqualInAnyCase, true},
    {"StringLike", Type::Like},
    {"StringNotLike", Type::Like, true},
    {"ArnEquals", Type::Like},
    {"ArnNotEquals", Type::Like, true},
    {"ArnLike", Type::Like},
    {"ArnNotLike", Type::Like, true},
    {"NumericEquals", Type::Number},
    {"NumericNotEquals", Type::Number, true},
    {"NumericLessThan", Type::Number, false, kLess},
    {"NumericLessThanEquals", Type::Number, false, kLess | kEqual},
    {"NumericGreaterThan", Type::Number, false, kGreater},
    {"NumericGreaterThanEquals", Type::Number, false, kGreater | kEqual},
    {"DateEquals", Type::Date},
    {"DateNotEquals", Type::Date, true},
    {"DateLessThan", Type::Date, false, kLess},
    {"DateLessThanEquals", Type::Date, false, kLess | kEqual},
    {"DateGreaterThan", Type::Date, false, kGreater},
    {"DateGreaterThanEquals", Type::Date, false, kGreater | kEqual},
    {"Bool", Type::Bool},
    {"IpAddress", Type::Address},
    {"NotIpAddress", Type::Address, true},
    {"Null", Type::Null},
};

// A cluster is one account, so the account in the ARN of a user is ignored, and so is its path.
std::string without_account(std::string arn) {
    const size_t user = arn.find(":user/");
    if (!arn.starts_with("arn:") || user == std::string::npos) return arn;
    return "arn:aws:iam:::user" + arn.substr(arn.rfind('/'));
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
    std::string key = lower_case(wire::strip(inside.substr(0, comma)));
    const std::string_view rest = wire::strip(inside.substr(std::min(comma + 1, inside.size())));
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

std::optional<double> number_in(std::string_view text) {
    const auto number = to_number<double>(text);
    return number && std::isfinite(*number) ? number : std::nullopt;
}

std::optional<double> second_in(std::string_view text) {
    namespace chrono = std::chrono;
    if (const auto number = number_in(text)) return number;
    const auto year = take_digits(text, "", 4), month = take_digits(text, "-", 2),
               day = take_digits(text, "-", 2);
    if (!year || !month || !day) return std::nullopt;
    const chrono::year_month_day date{chrono::year(static_cast<int>(*year)), chrono::month(*month),
                                      chrono::day(*day)};
    const auto time = text.empty() ? std::optional(0.0) : time_of_day_in(text);
    if (!date.ok() || !time) return std::nullopt;
    return 86'400.0 * static_cast<double>(chrono::sys_days(date).time_since_epoch().count()) +
           *time;
}

std::optional<Network> Network::parse(std::string_view text) {
    const size_t slash = text.find('/');
    const auto bytes = address_bytes(text.substr(0, slash));
    Network network;
    if (!bytes || bytes->size() != network.bytes.size()) return std::nullopt;
    std::ranges::copy(*bytes, network.bytes.begin());
    if (slash == std::string_view::npos) return network;
    const auto length = to_number<uint8_t>(text.substr(slash + 1));
    network.bits = length.value_or(0) + (text.contains(':') ? 0 : kMappedBits);
    return length && network.bits <= 128 ? std::optional(network) : std::nullopt;
}

bool Network::contains(const Network& address) const {
    for (size_t bit = 0; bit < bits; bit += 8) {
        const size_t ignored = 8 - std::min<size_t>(8, bits - bit);
        if ((bytes[bit / 8] ^ address.bytes[bit / 8]) >> ignored != 0) return false;
    }
    return is_ipv4(*this) == is_ipv4(address);
}

bool Network::is_vast() const { return bits < (is_ipv4(*this) ? kMappedBits + 8 : 32); }

Result<Condition> Condition::parse(const Text& text) {
    std::string_view name = text.operation;
    const bool is_for_all = take_prefix(name, "ForAllValues:");
    const bool is_for_any = !is_for_all && take_prefix(name, "ForAnyValue:");
    const bool if_exists = name.ends_with("IfExists") && name != "NullIfExists";
    if (if_exists) name.remove_suffix(std::string_view("IfExists").size());
    const auto row = std::ranges::find(kOperators, name, &Operator::name);
    if (row == std::end(kOperators))
        return fail(Errc::InvalidArgument, "Asterias does not support the condition operator " +
                                               std::string(text.operation));
    Condition condition;
    condition.operator_ = *row;
    condition.key_ = lower_case(text.key);
    const auto source = source_of(condition.key_);
    if (!source)
        return fail(Errc::InvalidArgument,
                    "Asterias does not support the condition key " + std::string(text.key));
    condition.source_ = *source;
    condition.needs_all_ = is_for_all || (!is_for_any && row->is_negated);
    condition.holds_if_absent_ = if_exists || condition.needs_all_;
    for (const std::string& value : text.values)
        TRY(condition.add_value(value, text.has_variables));
    return condition;
}

Result<void> Condition::add_value(std::string value, bool has_variables) {
    const Type type = operator_.type;
    const auto refuse = [&](const char* why) {
        return fail(Errc::InvalidArgument,
                    "the value " + value + " of " + std::string(operator_.name) + " " + why);
    };
    if (key_ == "s3:tlsversion" &&
        ((operator_.orders != kLess && operator_.orders != (kGreater | kEqual)) ||
         number_in(value).value_or(2) > 1.2))
        return refuse("is not supported: s3:TlsVersion can only require version 1.2 or later");
    if (type == Type::Number || type == Type::Date) {
        const auto number = type == Type::Date ? second_in(value) : number_in(value);
        if (!number) return refuse(type == Type::Date ? "is no date" : "is no number");
        numbers_.push_back(*number);
    } else if (type == Type::Address) {
        const auto network = Network::parse(value);
        if (!network) return refuse("is no IP address");
        networks_.push_back(*network);
    } else {
        const bool is_flag = type == Type::Bool || type == Type::Null;
        if (is_flag && lower_case(value) != "true" && lower_case(value) != "false")
            return refuse("is neither true nor false");
        if (key_ == "aws:principalarn") value = without_account(std::move(value));
        const Pattern::Syntax syntax{.has_wildcards = type == Type::Like,
                                     .has_variables = has_variables,
                                     .ignores_case = is_flag || type == Type::EqualInAnyCase};
        patterns_.push_back(TRY(Pattern::parse(value, syntax)));
    }
    return {};
}

// Returns whether any value of the condition matches.
Truth Condition::matches(std::string_view given, Inquiry& inquiry) const {
    Truth any = Truth::No;
    if (!patterns_.empty()) {
        for (auto one = patterns_.begin(); one != patterns_.end() && any != Truth::Yes; ++one)
            any = std::max(any, one->matches(given, inquiry));
        return any;
    }
    inquiry.steps_left -= std::ssize(given) + std::ssize(networks_) + std::ssize(numbers_);
    if (operator_.type == Type::Address) {
        const auto address = Network::parse(given);
        const auto has_it = [&](const Network& network) { return network.contains(*address); };
        return truth_of(address && std::ranges::any_of(networks_, has_it));
    }
    const auto number = operator_.type == Type::Date ? second_in(given) : number_in(given);
    return truth_of(
        number && std::ranges::any_of(numbers_, [&](double bound) {
            const auto order = *number < bound ? kLess : *number > bound ? kGreater : kEqual;
            return (operator_.orders & order) != 0;
        }));
}

Truth Condition::holds(Inquiry& inquiry) const {
    if (inquiry.steps_left < 0) return Truth::Maybe;
    const auto values = inquiry.values_of(key_, source_);
    if (!values) return Truth::Maybe;
    if (operator_.type == Type::Null) return matches(values->empty() ? "true" : "false", inquiry);
    if (values->empty()) return truth_of(holds_if_absent_);
    Truth result = truth_of(needs_all_);
    for (const std::string_view given : *values) {
        if (inquiry.steps_left < 0) return Truth::Maybe;
        const Truth matched = matches(given, inquiry);
        const Truth passes = operator_.is_negated ? !matched : matched;
        result = needs_all_ ? std::min(result, passes) : std::max(result, passes);
    }
    return result;
}

bool Condition::excludes_the_public() const {
    if (holds_if_absent_ || operator_.is_negated || operator_.type == Type::Null) return false;
    if (key_ == "aws:sourceip")
        return !networks_.empty() && std::ranges::none_of(networks_, &Network::is_vast);
    return (key_ == "aws:username" || key_ == "aws:principalarn") && !patterns_.empty() &&
           std::ranges::all_of(patterns_, &Pattern::is_fixed);
}

}  // namespace asterias::policy
