// proto/regex/selector.h: selects the names in which a regular expression occurs, byte by byte, as
// PCRE does for RabbitMQ. RE2 has no lookaround, so a selector splits the three forms by which
// operators exclude names into several patterns:
// 1. Lookaheads at the beginning, as in ^(?!amq\.).*
// 2. A negative lookbehind at the end, as in .*(?<!\.dead)$, unless flags such as (?i) precede it
// 3. A negative lookahead before every byte, as in ^((?!dead).)*$
// Any other lookaround is an error, and so is a back reference.
#pragma once

#include <string>
#include <vector>

#include "proto/regex/pattern.h"

namespace asterias::regex {

class Selector {
public:
    // Errors: as Pattern::compile().
    static Result<Selector> compile(std::string_view source);

    bool selects(std::string_view name) const;
    // The sum of Pattern::size() over its patterns.
    size_t size() const;

private:
    struct Part {
        Pattern pattern;
        bool must_occur;
    };
    Result<> add(const std::string& source, bool must_occur);

    std::vector<Part> parts_;
};

// Returns a text with which all selected names begin, without compiling. It may be empty.
std::string required_prefix(std::string_view source);

}  // namespace asterias::regex
