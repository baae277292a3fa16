// proto/regex/pattern.h: a regular expression from a client, in the syntax of RE2.
//
// 1. A match takes time linear in the length of the text, for every pattern.
// 2. A compiled pattern has bounded memory (limits.def).
#pragma once

#include <memory>
#include <string_view>
#include <utility>

#include "base/result.h"

namespace asterias::regex {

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

}  // namespace asterias::regex
