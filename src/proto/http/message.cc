#include "proto/http/message.h"

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "proto/http/limits.def"
#include "proto/http/request.h"

namespace asterias::http {
namespace {

constexpr size_t kNone = std::string_view::npos;

constexpr std::array<bool, 256> kTokenBytes = [] {
    std::array<bool, 256> all{};
    for (size_t c = 0; c < all.size(); ++c)
        all[c] = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                 std::string_view("-!#$%&'*+.^_`|~").contains(static_cast<char>(c));
    return all;
}();

constexpr std::array<bool, 256> kValueBytes = [] {
    std::array<bool, 256> all{};
    for (size_t c = 0; c < all.size(); ++c)
        all[c] = c == '\t' || (c >= 0x20 && c != 0x7F);
    return all;
}();

// Nearly all texts pass, so an early exit would only cost a branch for each byte.
bool consists_of(std::string_view text, const std::array<bool, 256>& allowed) {
    bool passes = true;
    for (const char c : text)
        passes &= allowed[static_cast<uint8_t>(c)];
    return passes;
}

std::unexpected<Refusal> refuse(int code, std::string_view why) {
    return std::unexpected(Refusal{code, why});
}

// HeadScanner has already checked that a line feed follows each carriage return.
std::string_view cut_line(std::string_view& rest) {
    const std::string_view line = rest.substr(0, rest.find('\r'));
    rest.remove_prefix(std::min(line.size() + 2, rest.size()));
    return line;
}

bool has_item(std::string_view list, std::string_view item) {
    while (!list.empty()) {
        std::string_view one = cut(list, ",");
        if (is_named(trimmed(cut(one, "=")), item)) return true;
    }
    return false;
}

std::optional<Refusal> read_version(std::string_view version, Message& to) {
    to.old_version = version == "HTTP/1.0";
    if (to.old_version || version == "HTTP/1.1") return std::nullopt;
    return Refusal{505, "this port speaks HTTP/1.1 and HTTP/1.0"};
}

// A response with another coding than chunked ends with its connection (RFC 9112, section 6.3).
// One that is compressed is refused, because its body would lose the name of its coding.
bool leaves_body_plain(std::string_view coding) {
    const std::string name = lower(coding);
    return is_token(name) && name != "br" && name != "zstd" &&
           std::ranges::none_of(std::array{"chunk", "zip", "deflate", "compress"},
                                [&name](const char* part) { return name.contains(part); });
}

std::optional<Refusal> read_fields(std::string_view text, Message& to, bool is_response) {
    to.fields.clear();
    to.length.reset();
    to.chunked = to.has_options = to.expects_continue = false;
    size_t lengths = 0;
    bool closes = false, stays = !to.old_version;
    while (!text.empty()) {
        const std::string_view line = cut_line(text);
        const size_t colon = line.find(':');
        if (colon == kNone || !is_token(line.substr(0, colon)))
            return Refusal{400, "a header is not of the form 'Name: value'"};
        if (to.fields.size() == kFieldsMax)
            return Refusal{431, "the message has too many headers (http-headers-max)"};
        const std::string_view name = line.substr(0, colon),
                               value = trimmed(line.substr(colon + 1));
        const Known known = to.fields.emplace_back(Field{name, value, known_field(name)}).known;
        lengths += known == Known::ContentLength || known == Known::TransferEncoding;
        if (known == Known::Connection) {
            to.has_options |= !is_named(value, "keep-alive") && !is_named(value, "close");
            stays = stays || has_item(value, "keep-alive");
            closes = closes || has_item(value, "close");
        } else if (known == Known::ContentLength) {
            to.length = number_of(value);
            if (to.length.value_or(BodyPieces::kUntilClosed) == BodyPieces::kUntilClosed)
                return Refusal{400, "Content-Length is not a number of bytes"};
        } else if (known == Known::TransferEncoding && is_response && leaves_body_plain(value)) {
            closes = true;
        } else if (known == Known::TransferEncoding) {
            if (to.old_version || !is_named(value, "chunked"))
                return Refusal{400, "the only Transfer-Encoding is chunked, with HTTP/1.1"};
            to.chunked = true;
        } else if (known == Known::Expect) {
            to.expects_continue |= has_item(value, "100-continue");
        }
    }
    to.keep_alive = stays && !closes;
    if (lengths > 1)
        return Refusal{400, "the message has two lengths; send one Content-Length or chunks"};
    return std::nullopt;
}

}  // namespace

Known known_field(std::string_view name) {
    constexpr std::string_view kNames[] = {
        "host",       "content-length",   "transfer-encoding", "connection",
        "keep-alive", "proxy-connection", "upgrade",           "te",
        "expect"};
    for (size_t i = 0; i < std::size(kNames); ++i)
        if (name.size() == kNames[i].size() && is_named(name, kNames[i]))
            return static_cast<Known>(i + 1);
    return Known::Other;
}

std::optional<std::string_view> Message::header(std::string_view name) const {
    for (const Field& field : fields)
        if (field.name.size() == name.size() && is_named(field.name, name)) return field.value;
    return std::nullopt;
}

bool Message::lists(std::string_view name, std::string_view item) const {
    return std::ranges::any_of(fields, [&](const Field& field) {
        return is_named(field.name, name) && has_item(field.value, item);
    });
}

bool HeadScanner::fits_first_line(uint8_t c) {
    if (c == '\r') {
        in_first_line_ = false;
        return spaces_ >= 2;
    }
    if (c != ' ') return spaces_ == 0 ? kTokenBytes[c] : c > ' ' && c != 0x7F;
    ++spaces_;
    return scanned_ > 0;
}

// Skips bytes that are neither delimiters nor invalid. Requires: the method has been read.
void HeadScanner::skip_ordinary(std::string_view text) {
    const uint8_t special = in_first_line_ ? ' ' : '\r';
    size_t at = scanned_;
    while (at < text.size() && static_cast<uint8_t>(text[at]) > special && text[at] != 0x7F)
        ++at;
    scanned_ = at;
}

// Input in another protocol is refused at once, because its sender is waiting for a reply.
Parsed<std::string_view> HeadScanner::next(std::string_view input, size_t& at, size_t bytes_max,
                                           bool is_response) {
    constexpr std::string_view kEnd = "\r\n\r\n", kVersion = "HTTP/1.";
    while (scanned_ == 0 && input.substr(at).starts_with("\r\n"))
        at += 2;
    const std::string_view text = input.substr(at);
    if (text == "\r") return std::nullopt;
    if (is_response && scanned_ == 0) {
        if (!kVersion.starts_with(text.substr(0, kVersion.size())))
            return refuse(400, "this is not a response of HTTP/1.1");
        if (text.size() < kVersion.size()) return std::nullopt;
        scanned_ = spaces_ = kVersion.size();
        in_first_line_ = false;
    }
    for (; scanned_ < text.size(); ++scanned_) {
        if (spaces_ > 0 && text[scanned_ - 1] != '\r')
            skip_ordinary(text.substr(0, std::min(text.size() - 1, bytes_max)));
        if (scanned_ >= bytes_max + kEnd.size())
            return refuse(431, "the head of the message is longer than http-head-bytes-max");
        const auto c = static_cast<uint8_t>(text[scanned_]);
        const bool after_return = scanned_ > 0 && text[scanned_ - 1] == '\r';
        if (after_return != (c == '\n') || c == 0 || (in_first_line_ && !fits_first_line(c)))
            return refuse(400, "this is not an HTTP message with lines that end in CR LF");
        const size_t size = scanned_ + 1;
        if (c != '\n' || !text.substr(0, size).ends_with(kEnd)) continue;
        at += size;
        *this = {};
        return text.substr(0, size - kEnd.size());
    }
    return std::nullopt;
}

std::optional<Refusal> parse_request(std::string_view head, Message& to) {
    std::string_view line = cut_line(head);
    to.method = cut(line, " ");
    to.target = line.substr(0, line.rfind(' '));
    if (auto refusal = read_version(line.substr(to.target.size() + 1), to)) return refusal;
    if (auto refusal = read_fields(head, to, false)) return refusal;
    const auto hosts = std::ranges::count(to.fields, Known::Host, &Field::known);
    if (hosts > 1 || (hosts == 0 && !to.old_version))
        return Refusal{400, "a request needs exactly one Host header"};
    return std::nullopt;
}

std::optional<Refusal> parse_response(std::string_view head, Message& to) {
    std::string_view line = cut_line(head);
    if (auto refusal = read_version(cut(line, " "), to)) return refusal;
    const std::string_view digits = cut(line, " ");
    const uint64_t status = digits.size() == 3 ? number_of(digits).value_or(0) : 0;
    if (status < 100) return Refusal{400, "the status is not a number of three digits"};
    to.status = static_cast<int>(status);
    to.reason = line;
    return read_fields(head, to, true);
}

Parsed<std::string_view> BodyPieces::next(std::string_view input, size_t& at) {
    if (left_ > 0) {
        const std::string_view part = input.substr(at, left_);
        if (part.empty()) return std::nullopt;
        at += part.size();
        if (left_ != kUntilClosed || stage_ != Stage::Whole) left_ -= part.size();
        if (left_ == 0 && stage_ == Stage::Whole) stage_ = Stage::Done;
        return part;
    }
    if (is_done()) return std::nullopt;
    const std::string_view rest = input.substr(at, kChunkLineMax);
    const size_t end = rest.find('\n');
    if (end == kNone && rest.size() < kChunkLineMax) return std::nullopt;
    if (end == kNone || end == 0 || rest.find('\r') != end - 1 ||
        !take_line(rest.substr(0, end - 1)))
        return refuse(400, "a chunk of the body does not have the form or size that it states");
    at += end + 1;
    return std::string_view();
}

bool BodyPieces::take_line(std::string_view line) {
    if (stage_ == Stage::Trailer) {
        if (line.empty()) stage_ = Stage::Done;
        return true;
    }
    if (stage_ == Stage::Chunk) {
        stage_ = Stage::Size;
        return line.empty();
    }
    // Whitespace after the chunk size is allowed only before a chunk extension.
    const size_t digits = line.find_first_of(" \t;");
    if (digits != kNone && !trimmed(line.substr(digits)).starts_with(';')) return false;
    const auto size = number_of(line.substr(0, digits), 16);
    left_ = size.value_or(0);
    stage_ = left_ > 0 ? Stage::Chunk : Stage::Trailer;
    return size.has_value();
}

bool is_token(std::string_view text) { return !text.empty() && consists_of(text, kTokenBytes); }

bool is_header_value(std::string_view text) { return consists_of(text, kValueBytes); }

bool is_origin_target(std::string_view target) {
    return target.starts_with('/') && std::ranges::none_of(target, [](char c) {
               return static_cast<uint8_t>(c) <= ' ' || c == 0x7F;
           });
}

bool is_named(std::string_view name, std::string_view lower) {
    return std::ranges::equal(name, lower, {}, lower_letter);
}

std::string_view trimmed(std::string_view text) {
    while (!text.empty() && (text.front() == ' ' || text.front() == '\t'))
        text.remove_prefix(1);
    while (!text.empty() && (text.back() == ' ' || text.back() == '\t'))
        text.remove_suffix(1);
    return text;
}

std::string_view cut(std::string_view& rest, std::string_view separator) {
    const std::string_view first = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(first.size() + separator.size(), rest.size()));
    return first;
}

std::optional<uint64_t> number_of(std::string_view text, int base) { return to_number(text, base); }

}  // namespace asterias::http
