// proto/regex/pattern.h: regular expressions from clients, and the selection of names by them.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"

namespace asterias::regex {

// A regular expression from a client, in the syntax of RE2.
//
// 1. A match takes time linear in the length of the text, for every pattern.
// 2. A compiled pattern has bounded memory (limits.def).

// Copies share the compiled program.
class Pattern {
public:
    enum class Encoding : bool { Utf8, Bytes };
    // Fails with Errc::InvalidArgument if the syntax is wrong or the program would be too large.
    static Result<Pattern> compile(std::string_view source, Encoding encoding = Encoding::Utf8);

    // Whether the pattern matches the whole of `text`.
    bool matches(std::string_view text) const;
    // Whether the pattern matches some part of `text`.
    bool occurs_in(std::string_view text) const;
    // The number of instructions. In the worst case, each of them looks at each byte of a text.
    size_t size() const;
    // Whether a match is sure to be brief. That holds for every pattern and a topic's name.
    bool is_quick_for(std::string_view text) const;

private:
    struct Program;

    explicit Pattern(std::shared_ptr<const Program> program) : program_(std::move(program)) {}

    std::shared_ptr<const Program> program_;
};

// Selects the names in which a regular expression occurs, byte by byte, as PCRE does for RabbitMQ.
// RE2 has no lookaround, so a selector splits the three forms by which operators exclude names into
// several patterns:
// 1. Lookaheads at the beginning, as in ^(?!amq\.).*
// 2. A negative lookbehind at the end, as in .*(?<!\.dead)$, unless flags such as (?i) precede it
// 3. A negative lookahead before every byte, as in ^((?!dead).)*$
// Any other lookaround is an error, and so is a back reference.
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
