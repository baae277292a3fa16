#include "proto/regex/pattern.h"

#include <algorithm>
#include <optional>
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

constexpr size_t kLookaheadsMost = 16;

// A pair of parentheses that no other pair encloses.
struct Group {
    size_t begin = 0, end = 0;  // `end` is behind the closing parenthesis
};

// Returns the position of the bracket that closes the class which opens at `at`.
size_t end_of_class(std::string_view source, size_t at) {
    at += source.substr(at).starts_with("[^") ? 2 : 1;
    for (const size_t first = at; at < source.size() && (source[at] != ']' || at == first); ++at) {
        if (source[at] == '\\')
            ++at;
        else if (source.substr(at).starts_with("[:"))
            if (const size_t end = source.find(":]", at); end != std::string_view::npos)
                at = end + 1;
    }
    return at;
}

// Returns nullopt unless the pattern is a plain sequence, whose parts can be taken apart: it has no
// alternative outside of parentheses, no quotation, and no parenthesis too many.
std::optional<std::vector<Group>> groups_of(std::string_view source) {
    if (source.contains("\\Q")) return std::nullopt;
    std::vector<Group> groups;
    size_t depth = 0;
    for (size_t at = 0; at < source.size(); ++at) {
        const char letter = source[at];
        if ((letter == '|' || letter == ')') && depth == 0) return std::nullopt;
        if (letter == '\\') ++at;
        if (letter == '[') at = end_of_class(source, at);
        if (letter == '(' && depth++ == 0) groups.push_back({at});
        if (letter == ')' && --depth == 0) groups.back().end = at + 1;
    }
    if (depth > 0) return std::nullopt;
    return groups;
}

// Returns what the group encloses behind `opening`, as a group of its own, if it opens that way.
std::optional<std::string> inside(std::string_view source, Group group, std::string_view opening) {
    const std::string_view text = source.substr(group.begin, group.end - group.begin);
    if (!text.starts_with(opening)) return std::nullopt;
    return "(?:" + std::string(text.substr(opening.size()));
}

// Whether the group only sets flags, such as (?i), which then hold for the rest of the pattern.
bool sets_flags(std::string_view source, Group group) {
    return source.substr(group.begin).starts_with("(?") &&
           source.find_first_not_of("imsU-", group.begin + 2) == group.end - 1;
}

// Returns X for the pattern ^((?!X).)*$.
std::optional<std::string> excluded_everywhere(std::string_view source) {
    constexpr std::string_view kEnd = ".)*$";
    const size_t begin = source.starts_with("^(?:") ? 4 : 2;
    if (!source.starts_with("^(") || !source.substr(begin).ends_with(kEnd)) return std::nullopt;
    source = source.substr(begin, source.size() - begin - kEnd.size());
    const auto groups = groups_of(source);
    if (!groups || groups->empty() || groups->front().begin > 0 ||
        groups->front().end < source.size())
        return std::nullopt;
    return inside(source, groups->front(), "(?!");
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

Result<> Selector::add(const std::string& source, bool must_occur) {
    Pattern pattern = TRY(Pattern::compile(source, Pattern::Encoding::Bytes));
    parts_.push_back({std::move(pattern), must_occur});
    return {};
}

Result<Selector> Selector::compile(std::string_view source) {
    Selector selector;
    if (const auto excluded = excluded_everywhere(source)) {
        TRY(selector.add(*excluded, false));
        return selector;
    }
    const std::vector<Group> groups = groups_of(source).value_or(std::vector<Group>());
    const size_t start = source.starts_with('^') ? 1 : 0;
    size_t begin = start, end = source.size();
    for (const Group group : groups) {
        const auto excluded = inside(source, group, "(?!"), needed = inside(source, group, "(?=");
        if (start == 0 || group.begin != begin || (!excluded && !needed) ||
            source.substr(group.end).find_first_of("*+?{") == 0 ||
            selector.parts_.size() == kLookaheadsMost)
            break;
        TRY(selector.add("^" + (needed ? *needed : *excluded), needed.has_value()));
        begin = group.end;
    }
    const bool has_flags =
        std::ranges::any_of(groups, [source](Group group) { return sets_flags(source, group); });
    if (!groups.empty() && !has_flags && source.substr(groups.back().end) == "$")
        if (const auto excluded = inside(source, groups.back(), "(?<!")) {
            TRY(selector.add(*excluded + "$", false));
            end = groups.back().begin;
        }
    TRY(selector.add(std::string(start, '^')
                         .append(source.substr(begin, end - begin))
                         .append(end < source.size() ? "$" : ""),
                     true));
    return selector;
}

bool Selector::selects(std::string_view name) const {
    return std::ranges::all_of(parts_, [name](const Part& part) {
        return part.pattern.occurs_in(name) == part.must_occur;
    });
}

size_t Selector::size() const {
    size_t sum = 0;
    for (const Part& part : parts_)
        sum += part.pattern.size();
    return sum;
}

std::string required_prefix(std::string_view source) {
    constexpr std::string_view kSpecial = R"(\^$.|?*+()[]{})", kEscapable = R"(\^$.|?*+()[]{}-/:_)";
    if (!source.starts_with('^') || !groups_of(source)) return {};
    std::string prefix;
    for (source.remove_prefix(1); !source.empty();) {
        const bool is_escaped =
            source.size() > 1 && source[0] == '\\' && kEscapable.contains(source[1]);
        if (!is_escaped && kSpecial.contains(source[0])) break;
        prefix += source[is_escaped ? 1 : 0];
        source.remove_prefix(is_escaped ? 2 : 1);
    }
    // A repetition may take the last byte away, also from behind flags such as (?i).
    if (!prefix.empty() && (source.find_first_of("*+?{") == 0 || source.starts_with("(?")))
        prefix.pop_back();
    return prefix;
}

}  // namespace asterias::regex
