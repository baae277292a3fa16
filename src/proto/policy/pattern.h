// proto/policy/pattern.h: a text of a policy, with the wildcards * and ?, and with variables such
// as ${aws:username}. Matching returns only to the last star, and each step counts against the
// budget of the inquiry. The answer is Maybe when that budget is spent.
// Threading: values.
#pragma once

#include "base/result.h"
#include "proto/policy/question.h"

namespace asterias::policy {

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

    std::u16string units_;  // a byte, or one of the marks in pattern.cc
    std::vector<Variable> variables_;
    bool ignores_case_ = false;
};

}  // namespace asterias::policy
