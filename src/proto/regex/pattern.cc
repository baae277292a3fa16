#include "proto/regex/pattern.h"

#include <re2/re2.h>

#include "proto/regex/limits.def"

namespace asterias::regex {
namespace {

std::unexpected<Error> too_large() {
    return fail(Errc::InvalidArgument, "the pattern is too large (pattern-memory-bytes-max)");
}

// RE2 expands each class such as \pL before it checks its memory, so thousands take seconds.
bool has_many_unicode_classes(std::string_view source) {
    constexpr size_t kClassesMost = 64;
    size_t classes = 0;
    for (size_t at = 0; at + 1 < source.size(); ++at)
        if (source[at] == '\\') classes += (source[++at] | 0x20) == 'p';
    return classes > kClassesMost;
}

}  // namespace

// Newer versions of RE2 take Abseil's string view and older ones their own, so the arguments below
// name no type. Abseil needs no linking as long as this file avoids RE2's templates.
struct Pattern::Program {
    Program(std::string_view source, const RE2::Options& options)
        : expression({source.data(), source.size()}, options) {}

    RE2 expression;
};

Result<Pattern> Pattern::compile(std::string_view source, Encoding encoding) {
    if (source.size() > kSourceBytesMax)
        return fail(Errc::InvalidArgument, "the pattern has more than 32 KiB (pattern-bytes-max)");
    if (has_many_unicode_classes(source)) return too_large();
    RE2::Options options;
    options.set_log_errors(false);
    options.set_never_capture(true);
    if (encoding == Encoding::Bytes) options.set_encoding(RE2::Options::EncodingLatin1);
    options.set_max_mem(kMemoryBytesMax);
    auto program = std::make_shared<const Program>(source, options);
    const RE2& expression = program->expression;
    if (expression.error_code() == RE2::ErrorPatternTooLarge) return too_large();
    if (!expression.ok()) return fail(Errc::InvalidArgument, expression.error());
    return Pattern(std::move(program));
}

size_t Pattern::size() const { return static_cast<size_t>(program_->expression.ProgramSize()); }

bool Pattern::is_quick_for(std::string_view text) const {
    constexpr size_t kStepsMost = size_t{16} * 1024 * 1024;
    return size() * text.size() <= kStepsMost;
}

bool Pattern::matches(std::string_view text) const {
    return program_->expression.Match({text.data(), text.size()}, 0, text.size(), RE2::ANCHOR_BOTH,
                                      nullptr, 0);
}

bool Pattern::occurs_in(std::string_view text) const {
    return program_->expression.Match({text.data(), text.size()}, 0, text.size(), RE2::UNANCHORED,
                                      nullptr, 0);
}

}  // namespace asterias::regex
