#include "proto/http/request.h"

#include <algorithm>
#include <charconv>
#include <chrono>

namespace asterias::http {
namespace {

constexpr size_t kChunkLineMax = 1024;  // http-chunk-line-bytes-max
constexpr size_t kFieldsMax = 256;      // http-headers-max
constexpr size_t kNone = std::string_view::npos;

std::unexpected<Refusal> refuse(int code, std::string_view why) {
    return std::unexpected(Refusal{code, why});
}

bool is_token(uint8_t c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view("-!#$%&'*+.^_`|~").contains(static_cast<char>(c));
}

// Returns the text before `separator`, and removes both from `rest`.
std::string_view cut(std::string_view& rest, std::string_view separator) {
    const std::string_view first = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(first.size() + separator.size(), rest.size()));
    return first;
}

// A proxy is asked with a whole address: http://node:8080/metrics.
void split_target(Head& head) {
    std::string_view rest = head.target;
    if (!rest.starts_with('/') && rest.contains("://")) {
        cut(rest, "://");
        rest.remove_prefix(std::min(rest.find_first_of("/?"), rest.size()));
    }
    head.path = cut(rest, "?");
    head.query_text = rest;
    if (head.path.empty()) head.path = "/";
}

Parsed<Head> with_framing(Head&& head) {
    size_t hosts = 0, lengths = 0;
    for (const auto& [field, value] : head.fields) {
        const std::string_view name = field;
        hosts += name == "host";
        if (name == "connection") {
            const std::string options = lower(value);
            head.keep_alive =
                (head.keep_alive || options.contains("keep-alive")) && !options.contains("close");
        } else if (name == "content-length") {
            const auto length = number_of(value);
            if (!length) return refuse(400, "Content-Length is not a number of bytes");
            head.length = *length;
            ++lengths;
        } else if (name == "transfer-encoding") {
            if (head.old_version || lower(value) != "chunked")
                return refuse(400, "the only Transfer-Encoding is chunked, with HTTP/1.1");
            head.chunked = true;
            ++lengths;
        }
    }
    if (lengths > 1)
        return refuse(400, "the request has two lengths; send one Content-Length or chunks");
    if (hosts > 1 || (hosts == 0 && !head.old_version))
        return refuse(400, "a request needs exactly one Host header");
    return std::move(head);
}

// The lines of a list are one field (RFC 9110, section 5.3).
void add_field(Pairs& fields, std::string name, std::string_view value) {
    if (name == "if-match" || name == "if-none-match" || name == "content-encoding") {
        const auto earlier = std::ranges::find(fields, name, &Pairs::value_type::first);
        if (earlier != fields.end()) {
            earlier->second.append(", ").append(value);
            return;
        }
    }
    fields.emplace_back(std::move(name), value);
}

Parsed<Head> parse_head(std::string_view text) {
    Head head;
    std::string_view line = cut(text, "\r\n");
    head.method = cut(line, " ");
    head.target = line.substr(0, line.rfind(' '));
    const std::string_view version = line.substr(head.target.size() + 1);
    head.old_version = version == "HTTP/1.0";
    if (!head.old_version && version != "HTTP/1.1")
        return refuse(505, "this port speaks HTTP/1.1 and HTTP/1.0");
    head.keep_alive = !head.old_version;
    split_target(head);
    head.fields.reserve(8);
    while (!text.empty()) {
        line = cut(text, "\r\n");
        const bool has_colon = line.contains(':');
        const std::string_view name = cut(line, ":");
        if (!has_colon || name.empty() || !std::ranges::all_of(name, is_token))
            return refuse(400, "a header is not of the form 'Name: value'");
        if (head.fields.size() == kFieldsMax)
            return refuse(431, "the request has too many headers (http-headers-max)");
        add_field(head.fields, lower(name), trimmed(line));
    }
    return with_framing(std::move(head));
}

}  // namespace

std::optional<std::string_view> Head::header(std::string_view name) const {
    for (const auto& [known, value] : fields)
        if (known == name) return value;
    return std::nullopt;
}

bool HeadReader::fits_first_line(uint8_t c) {
    if (c == '\r') {
        in_first_line_ = false;
        return spaces_ >= 2;
    }
    if (c != ' ') return spaces_ == 0 ? is_token(c) : c > ' ' && c != 0x7F;
    ++spaces_;
    return scanned_ > 0;
}

// Most bytes can neither end a part of the head nor be wrong. Requires: the method has been read.
void HeadReader::skip_ordinary(std::string_view text) {
    const uint8_t special = in_first_line_ ? ' ' : '\r';
    size_t at = scanned_;
    while (at < text.size() && static_cast<uint8_t>(text[at]) > special && text[at] != 0x7F)
        ++at;
    scanned_ = at;
}

// Bytes of another protocol are refused at once, because their sender waits for an answer.
Parsed<Head> HeadReader::next(const Bytes& input, size_t& at, size_t bytes_max) {
    constexpr std::string_view kEnd = "\r\n\r\n";
    while (scanned_ == 0 && input.view().substr(at).starts_with("\r\n"))
        at += 2;
    const std::string_view text = input.view().substr(at);
    if (text == "\r") return std::nullopt;
    for (; scanned_ < text.size(); ++scanned_) {
        if (spaces_ > 0 && text[scanned_ - 1] != '\r')
            skip_ordinary(text.substr(0, std::min(text.size() - 1, bytes_max)));
        if (scanned_ >= bytes_max + kEnd.size())
            return refuse(431, "the head of the request is longer than http-head-bytes-max");
        const auto c = static_cast<uint8_t>(text[scanned_]);
        const bool after_return = scanned_ > 0 && text[scanned_ - 1] == '\r';
        if (after_return != (c == '\n') || c == 0 || (in_first_line_ && !fits_first_line(c)))
            return refuse(400, "this is not an HTTP request with lines that end in CR LF");
        const size_t size = scanned_ + 1;
        if (c != '\n' || !text.substr(0, size).ends_with(kEnd)) continue;
        at += size;
        *this = {};
        return parse_head(text.substr(0, size - kEnd.size()));
    }
    return std::nullopt;
}

Parsed<Bytes> BodyReader::next(const Bytes& input, size_t& at) {
    while (stage_ != Stage::Done) {
        if (left_ > bytes_max_ - body_.size())
            return refuse(413, "the body is longer than http-body-bytes-max");
        const std::string_view part = input.view().substr(at, left_);
        body_.append(part);
        at += part.size();
        left_ -= part.size();
        if (left_ > 0) return std::nullopt;
        if (stage_ == Stage::Whole) break;
        const std::string_view rest = input.view().substr(at, kChunkLineMax);
        const size_t end = rest.find('\n');
        if (end == kNone && rest.size() < kChunkLineMax) return std::nullopt;
        if (end == kNone || end == 0 || rest.find('\r') != end - 1 ||
            !take_line(rest.substr(0, end - 1)))
            return refuse(400, "a chunk of the body does not have the form or size that it states");
        at += end + 1;
    }
    return body_.take();
}

bool BodyReader::take_line(std::string_view line) {
    if (stage_ == Stage::Trailer) {
        if (line.empty()) stage_ = Stage::Done;
        return true;
    }
    if (stage_ == Stage::Chunk) {
        stage_ = Stage::Size;
        return line.empty();
    }
    // Blanks may stand before an extension, and nowhere else.
    const size_t digits = line.find_first_of(" \t;");
    if (digits != kNone && !trimmed(line.substr(digits)).starts_with(';')) return false;
    const auto size = number_of(line.substr(0, digits), 16);
    left_ = size.value_or(0);
    stage_ = left_ > 0 ? Stage::Chunk : Stage::Trailer;
    return size.has_value();
}

std::string lower(std::string_view text) {
    std::string out(text);
    for (char& c : out)
        if (c >= 'A' && c <= 'Z') c += 'a' - 'A';
    return out;
}

std::string_view trimmed(std::string_view text) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
    return text.substr(0, text.find_last_not_of(" \t") + 1);
}

std::vector<std::string_view> items_of(std::string_view list) {
    std::vector<std::string_view> items;
    while (!list.empty())
        if (const auto item = trimmed(cut(list, ",")); !item.empty()) items.push_back(item);
    return items;
}

std::optional<uint64_t> number_of(std::string_view text, int base) {
    uint64_t number = 0;
    const auto [end, error] = std::from_chars(text.begin(), text.end(), number, base);
    if (error != std::errc() || end != text.end()) return std::nullopt;
    return number;
}

std::optional<std::string> percent_decoded(std::string_view text) {
    std::string out;
    while (text.contains('%')) {
        out += cut(text, "%");
        const auto byte = number_of(text.substr(0, 2), 16);
        if (!byte || text.size() < 2) return std::nullopt;
        out += static_cast<char>(*byte);
        text.remove_prefix(2);
    }
    out += text;
    return out;
}

std::optional<Pairs> parse_query(std::string_view text) {
    Pairs pairs;
    while (!text.empty()) {
        std::string pair(cut(text, "&"));
        if (pair.empty()) continue;
        std::ranges::replace(pair, '+', ' ');
        std::string_view rest = pair;
        auto name = percent_decoded(cut(rest, "="));
        auto value = percent_decoded(rest);
        if (!name || !value) return std::nullopt;
        pairs.emplace_back(std::move(*name), std::move(*value));
    }
    return pairs;
}

std::string_view reason_of(int code) {
    static constexpr std::pair<int, std::string_view> kReasons[] = {
        {200, "OK"},
        {304, "Not Modified"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {410, "Gone"},
        {412, "Precondition Failed"},
        {413, "Content Too Large"},
        {415, "Unsupported Media Type"},
        {422, "Unprocessable Content"},
        {423, "Locked"},
        {429, "Too Many Requests"},
        {431, "Request Header Fields Too Large"},
        {502, "Bad Gateway"},
        {503, "Service Unavailable"},
        {504, "Gateway Timeout"},
        {505, "HTTP Version Not Supported"},
        {507, "Insufficient Storage"},
    };
    for (const auto& [known, reason] : kReasons)
        if (known == code) return reason;
    return "Internal Server Error";
}

std::string date_of(int64_t unix_seconds) {
    namespace chrono = std::chrono;
    constexpr std::string_view kDays = "SunMonTueWedThuFriSat";
    constexpr std::string_view kMonths = "JanFebMarAprMayJunJulAugSepOctNovDec";
    const chrono::sys_seconds moment{chrono::seconds(unix_seconds)};
    const auto day = chrono::floor<chrono::days>(moment);
    const chrono::year_month_day date(day);
    const chrono::hh_mm_ss of_day(moment - day);
    const auto two = [](int64_t n) { return (n < 10 ? "0" : "") + std::to_string(n); };
    std::string out(kDays.substr(size_t{3} * chrono::weekday(day).c_encoding(), 3));
    out.append(", ").append(two(static_cast<unsigned>(date.day()))).append(" ");
    out.append(kMonths.substr(size_t{3} * (static_cast<unsigned>(date.month()) - 1), 3));
    out.append(" ").append(std::to_string(static_cast<int>(date.year()))).append(" ");
    out.append(two(of_day.hours().count())).append(":").append(two(of_day.minutes().count()));
    return out.append(":").append(two(of_day.seconds().count())).append(" GMT");
}

}  // namespace asterias::http
