#include "proto/policy/condition.h"

#include <algorithm>

#include "base/ascii.h"

namespace asterias::policy {
namespace {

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
