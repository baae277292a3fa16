// proto/policy/condition.h: one operator of a statement, applied to one key.
// Reference: "Condition operators" in the user guide of AWS IAM. Threading: values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "base/result.h"
#include "proto/policy/question.h"

namespace asterias::policy {

// A text of a policy, with the wildcards * and ?, and with variables such as ${aws:username}.
// Matching returns only to the last star, and each step counts against the budget of the inquiry.
// The answer is Maybe when that budget is spent. Threading: values.
class Pattern {
public:
    struct Syntax {
        bool has_wildcards = true, has_variables = false, ignores_case = false;
    };
    // Errors: InvalidArgument, for a variable that is unknown or not closed.
    static Result<Pattern> parse(std::string_view text, Syntax syntax);

    Truth matches(std::string_view text, Inquiry& inquiry) const;
    // Returns Yes if all texts that begin with `prefix` match, and No if none does.
    Truth matches_under(std::string_view prefix, Inquiry& inquiry) const;
    // Returns false if no text that begins with `prefix` can match, whatever the variables are.
    bool may_begin_with(std::string_view prefix) const;
    // Returns true if the pattern has no wildcard and no variable.
    bool is_fixed() const;

private:
    struct Variable {
        std::string key;
        Source source;
        std::optional<std::string> fallback;
    };
    Result<void> add_variable(std::string_view inside);
    // Puts the values of the variables in. Returns No if one has no value.
    Truth resolve(std::u16string& resolved, Inquiry& inquiry) const;

    std::u16string units_;  // a byte, or one of the marks in condition.cc
    std::vector<Variable> variables_;
    bool ignores_case_ = false;
};

// The numbers, dates and addresses that conditions compare.
// Threading: values and pure functions.

std::optional<double> number_in(std::string_view text);
// Reads seconds since 1970, or a date of ISO 8601 such as 2030-01-31 or 2030-01-31T12:00:00+01:00.
std::optional<double> second_in(std::string_view text);

// An IPv4 or IPv6 address, of which only the first `bits` count.
struct Network {
    std::array<uint8_t, 16> bytes{};  // IPv4 is mapped to ::ffff:a.b.c.d
    size_t bits = 128;

    // Reads an address with an optional prefix length, such as 10.0.0.0/8.
    static std::optional<Network> parse(std::string_view text);
    bool contains(const Network& address) const;
    // Returns true if the network is so large that S3 counts it as the public.
    bool is_vast() const;
};

class Condition {
public:
    struct Text {
        std::string_view operation, key;
        std::span<const std::string> values;
        bool has_variables = true;
    };
    // Errors: InvalidArgument, which names what is unknown or malformed.
    static Result<Condition> parse(const Text& text);

    Truth holds(Inquiry& inquiry) const;
    bool is_about_upload_header() const { return source_ == Source::UploadHeader; }
    // Returns true if only certain users or addresses fulfil the condition.
    bool excludes_the_public() const;

    enum class Type : uint8_t { Equal, EqualInAnyCase, Like, Number, Date, Bool, Address, Null };
    enum Order : uint8_t { kLess = 1, kEqual = 2, kGreater = 4 };
    struct Operator {
        std::string_view name;
        Type type;
        bool is_negated = false;
        uint8_t orders = kEqual;  // for numbers and dates
    };

private:
    Result<void> add_value(std::string value, bool has_variables);
    Truth matches(std::string_view given, Inquiry& inquiry) const;

    Operator operator_{};
    std::string key_;
    Source source_{};
    bool needs_all_ = false;  // all values of the request must pass, and not just one
    bool holds_if_absent_ = false;
    // The type of the operator chooses one of these.
    std::vector<Pattern> patterns_;
    std::vector<double> numbers_;
    std::vector<Network> networks_;
};

}  // namespace asterias::policy
