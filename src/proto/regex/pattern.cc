#include "proto/regex/pattern.h"

#include <re2/re2.h>

#include "proto/regex/limits.def"

namespace asterias::regex {

// Newer versions of RE2 take Abseil's string view and older ones their own, so the arguments below
// name no type. Abseil needs no linking as long as this file avoids RE2's templates.
struct Pattern::Program {
    Program(std::string_view source, const RE2::Options& options)
        : expression({source.data(), source.size()}, options) {}

    RE2 expression;
};

Result<Pattern> Pattern::compile(std::string_view source) {
    RE2::Options options;
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(kMemoryBytesMax);
    auto program = std::make_shared<const Program>(source, options);
    const RE2& expression = program->expression;
    if (expression.error_code() == RE2::ErrorPatternTooLarge)
        return fail(Errc::InvalidArgument, "the pattern is too large (pattern-memory-bytes-max)");
    if (!expression.ok()) return fail(Errc::InvalidArgument, expression.error());
    return Pattern(std::move(program));
}

bool Pattern::matches(std::string_view text) const {
    return program_->expression.Match({text.data(), text.size()}, 0, text.size(), RE2::ANCHOR_BOTH,
                                      nullptr, 0);
}

}  // namespace asterias::regex
