#include "proto/psync/write_stream.h"

#include <algorithm>
#include <utility>

namespace asterias::psync {
namespace {
constexpr std::string_view kWordEnd = "\r\n";
}  // namespace

// The number of words of a command, or of bytes of a word.
Result<> WriteStream::read_count(std::string_view& input) {
    const auto line = TRY(line_.next(input));
    if (!line) return {};
    const bool begins_command = words_left_ == 0;
    const auto count = parse_count(std::string_view(*line).substr(1));
    if (line->front() != (begins_command ? '*' : '$') || !count || (begins_command && *count == 0))
        return fail(Errc::Corrupt, "Redis has sent something else than a command");
    if (begins_command) {
        words_left_ = *count;
        return {};
    }
    bytes_left_ = *count + kWordEnd.size();
    keeps_word_ = *count <= word_bytes_max_;
    command_.is_whole &= keeps_word_;
    command_.words.emplace_back();
    return {};
}

Result<> WriteStream::read_word(std::string_view& input) {
    size_t taken = 1;
    if (bytes_left_ > kWordEnd.size()) {
        taken = std::min<uint64_t>(bytes_left_ - kWordEnd.size(), input.size());
        if (keeps_word_) command_.words.back() += input.substr(0, taken);
    } else if (input.front() != kWordEnd[kWordEnd.size() - bytes_left_]) {
        return fail(Errc::Corrupt, "a word of a command is longer than Redis has announced");
    }
    input.remove_prefix(taken);
    bytes_left_ -= taken;
    words_left_ -= bytes_left_ == 0;
    return {};
}

Result<std::optional<Command>> WriteStream::next(std::string_view& input) {
    while (!input.empty()) {
        const size_t before = input.size();
        TRY(bytes_left_ > 0 ? read_word(input) : read_count(input));
        offset_ += before - input.size();
        if (words_left_ > 0 || command_.words.empty()) continue;
        command_.end = offset_;
        return std::exchange(command_, {});
    }
    return std::nullopt;
}

}  // namespace asterias::psync
