#include "proto/psync/replication.h"

#include <algorithm>
#include <utility>

#include "base/ascii.h"

namespace asterias::psync {
namespace {

constexpr size_t kLineBytesMost = 4096;
constexpr size_t kIdBytes = 40;  // the length of a replication ID, and of a snapshot's end mark

bool is_history(std::string_view text) {
    return text.size() == kIdBytes && text.find_first_not_of("0123456789abcdef") == text.npos;
}

constexpr std::string_view kWordEnd = "\r\n";

}  // namespace

std::optional<uint64_t> parse_count(std::string_view text) {
    const auto count = to_number(text);
    return count && *count >> 62 == 0 ? count : std::nullopt;
}

Result<std::optional<std::string>> LineParser::next(std::string_view& input) {
    while (!input.empty()) {
        const size_t end = std::min(input.find('\n'), input.size());
        if (line_.size() + end > kLineBytesMost) return fail(Errc::Corrupt, "a line has no end");
        line_ += input.substr(0, end);
        const bool is_whole = end < input.size();
        input.remove_prefix(end + is_whole);
        if (is_whole && line_.ends_with('\r')) line_.pop_back();
        if (is_whole && !line_.empty()) return std::exchange(line_, {});
    }
    return std::nullopt;
}

Result<Answer> parse_answer(std::string_view line) {
    using enum Answer::Kind;
    for (const char* code : {"-LOADING", "-NOMASTERLINK", "-MASTERDOWN", "-BUSY", "-TRYAGAIN"})
        if (line.starts_with(code)) return Answer{NotYet};
    if (line.starts_with('-')) return Answer{Refused};
    if (line == "+CONTINUE") return Answer{Continues};
    if (take_prefix(line, "+CONTINUE ")) {
        if (is_history(line)) return Answer{Continues, std::string(line)};
    } else if (take_prefix(line, "+FULLRESYNC ") && line.find(' ') == kIdBytes) {
        const std::string_view history = line.substr(0, kIdBytes);
        const auto offset = parse_count(line.substr(kIdBytes + 1));
        if (offset && is_history(history)) return Answer{Snapshot, std::string(history), *offset};
    }
    return fail(Errc::Corrupt, "the answer to PSYNC is not one of Redis");
}

Result<> SnapshotParser::parse_head(std::string_view line) {
    if (take_prefix(line, "$EOF:")) {
        if (line.size() == kIdBytes) mark_ = line;
    } else if (take_prefix(line, "$")) {
        length_ = left_ = parse_count(line).value_or(0);
    } else if (take_prefix(line, "-")) {
        return fail(Errc::Corrupt, "Redis sends no snapshot: " + std::string(line));
    }
    has_head_ = left_ > 0 || !mark_.empty();
    if (!has_head_) return fail(Errc::Corrupt, "the snapshot has neither a length nor an end mark");
    return {};
}

std::string SnapshotParser::until_mark(std::string_view& input) {
    const size_t earlier = held_.size();
    std::string bytes = std::exchange(held_, {}).append(input);
    if (const size_t at = bytes.find(mark_); at != bytes.npos) {
        input.remove_prefix(at + kIdBytes - earlier);
        mark_.clear();
        bytes.resize(at);
        return bytes;
    }
    input = {};
    const size_t sure = bytes.size() - std::min(bytes.size(), kIdBytes - 1);
    held_ = bytes.substr(sure);
    bytes.resize(sure);
    return bytes;
}

Result<std::string> SnapshotParser::next(std::string_view& input) {
    if (!has_head_) {
        const auto line = TRY(head_.next(input));
        if (!line) return std::string();
        TRY(parse_head(*line));
    }
    if (!mark_.empty()) return until_mark(input);
    const std::string_view bytes = input.substr(0, left_);
    input.remove_prefix(bytes.size());
    left_ -= bytes.size();
    return std::string(bytes);
}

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
