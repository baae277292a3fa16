#include "proto/http/server.h"

#include <array>
#include <charconv>

namespace asterias::http {
namespace {

void put_digits(std::string& out, uint64_t number, int base = 10) {
    std::array<char, 20> digits{};
    out.append(digits.data(), std::to_chars(digits.begin(), digits.end(), number, base).ptr);
}

}  // namespace

void put_status(std::string& head, int status, std::string_view reason) {
    put_digits(head.append("HTTP/1.1 "), static_cast<uint64_t>(status));
    head.append(" ").append(reason).append("\r\n");
}

void put_header(std::string& head, std::string_view name, std::string_view value) {
    head.append(name).append(": ").append(value).append("\r\n");
}

void put_header(std::string& head, std::string_view name, uint64_t value) {
    put_digits(head.append(name).append(": "), value);
    head += "\r\n";
}

std::string chunk_line(size_t size) {
    std::string line;
    put_digits(line, size, 16);
    line += "\r\n";
    return line;
}

Parsed<Head> ServerConnection::read_head(std::string_view input, size_t& at, size_t bytes_max) {
    const auto text = TRY(scan_head(input, at, bytes_max));
    if (!text) return std::nullopt;
    Message message;
    message.fields.reserve(8);
    if (const auto refusal = parse_head(*text, message)) return std::unexpected(*refusal);
    return head_of(message);
}

Parsed<std::string_view> ServerConnection::scan_head(std::string_view input, size_t& at,
                                                     size_t bytes_max) {
    if (closes_) return std::nullopt;
    const auto text = scanner_.next(input, at, bytes_max);
    is_in_head_ = text && !*text && (is_in_head_ || at < input.size());
    // The refusal of a malformed, long or incomplete HEAD request must not have a body either.
    wants_only_head_ = (text && *text ? **text : input.substr(at)).starts_with("HEAD ");
    if (!text) close();
    return text;
}

std::optional<Refusal> ServerConnection::parse_head(std::string_view text, Message& to) {
    const auto refusal = parse_request(text, to);
    if (refusal || !to.keep_alive) close();
    if (refusal) return refusal;
    pieces_ = {to.chunked, to.length.value_or(0)};
    is_old_ = to.old_version;
    expects_continue_ = to.expects_continue && !is_old_;
    return std::nullopt;
}

void ServerConnection::send_continue(Chain& out) {
    if (std::exchange(expects_continue_, false)) out.append("HTTP/1.1 100 Continue\r\n\r\n");
}

Parsed<Bytes> ServerConnection::read_body(std::string_view input, size_t& at, size_t bytes_max) {
    while (!has_read_body()) {
        if (pieces_.announced() > bytes_max - body_.size()) {
            close();
            return std::unexpected(Refusal{413, "the body is longer than http-body-bytes-max"});
        }
        const auto piece = TRY(read_piece(input, at));
        if (!piece) return std::nullopt;
        body_.append(*piece);
    }
    return body_.take();
}

Parsed<std::string_view> ServerConnection::read_piece(std::string_view input, size_t& at) {
    const auto piece = pieces_.next(input, at);
    if (!piece) close();
    return piece;
}

void ServerConnection::begin_response(Chain& out, std::string& head, int status,
                                      std::optional<uint64_t> length) {
    response_ = wants_only_head_ || !has_body(status) ? Response::HeadOnly
                : length || is_old_                   ? Response::Plain
                                                      : Response::Chunks;
    unwritten_ = sends_body() ? length.value_or(0) : 0;
    is_in_head_ = expects_continue_ = false;
    if (!has_read_body() || (response_ == Response::Plain && !length)) close();
    if (length) put_header(head, "Content-Length", *length);
    if (response_ == Response::Chunks) head += "Transfer-Encoding: chunked\r\n";
    if (closes_)
        head += "Connection: close\r\n";
    else if (is_old_ || keep_alive_ == KeepAlive::ToAllClients)
        head += "Connection: keep-alive\r\n";
    out.append(head.append("\r\n"));
}

void ServerConnection::end_response(Chain& out, std::string_view trailers) {
    if (response_ == Response::Chunks) {
        out.append("0\r\n");
        out.append(trailers);
        out.append("\r\n");
    }
    if (!is_responding() || unwritten_ > 0) close();
    if (!body_.empty()) body_ = BytesBuilder();
    response_ = Response::None;
    wants_only_head_ = false;
}

}  // namespace asterias::http
