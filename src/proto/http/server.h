// proto/http/server.h: the rules of one HTTP/1.1 connection, on the side of the server. Every HTTP
// server of the program follows them, and adds its socket, its limits and its timeouts.
// For each request, the owner calls read_head(), then read_body() or read_piece(), then
// begin_response(), send() and end_response(). It answers a Refusal with the same three calls.
// 1. What is read does not depend on how the input was cut into pieces.
// 2. Memory grows with the bytes received, never with a length that was announced.
// 3. If the start of the next request is in doubt, closes() is true and no further head is read.
//    That is so after a Refusal, and if a response begins before the whole body has been read.
// 4. The same holds if the client can find the end of a response only by the end of the connection.
// Threading: one owner. Reference: RFC 9112, sections 6, 7 and 9.
#pragma once

#include <algorithm>

#include "base/chain.h"
#include "proto/http/request.h"

namespace asterias::http {

// The parts of a head. Each line ends with CR LF.
void put_status(std::string& head, int status, std::string_view reason);
void put_header(std::string& head, std::string_view name, std::string_view value);
void put_header(std::string& head, std::string_view name, uint64_t value);
// The line that stands before a chunk of this size.
std::string chunk_line(size_t size);

class ServerConnection {
public:
    // The clients that receive "Connection: keep-alive". It is the default in HTTP/1.1.
    enum class KeepAlive : uint8_t { ToOldClients, ToAllClients };
    ServerConnection() = default;
    explicit ServerConnection(KeepAlive keep_alive) : keep_alive_(keep_alive) {}

    // The readers start at input[at], and move `at` behind what they have consumed.
    Parsed<Head> read_head(std::string_view input, size_t& at, size_t bytes_max);
    // The two halves of read_head(), for an owner that keeps the text and uses views of it.
    Parsed<std::string_view> scan_head(std::string_view input, size_t& at, size_t bytes_max);
    std::optional<Refusal> parse_head(std::string_view text, Message& to);
    // Whether a part of a head has arrived. Empty lines before a request are not part of it.
    bool is_in_head() const { return is_in_head_; }

    // Whether the client waits for "100 Continue". send_continue() does nothing if it does not.
    bool expects_continue() const { return expects_continue_; }
    void send_continue(Chain& out);
    // Returns the whole body. A length above the limit is refused before its bytes arrive.
    Parsed<Bytes> read_body(std::string_view input, size_t& at, size_t bytes_max);
    size_t held_bytes() const { return body_.size(); }
    // Returns the next bytes of the body, which end at input[at]. They may be none.
    Parsed<std::string_view> read_piece(std::string_view input, size_t& at);
    bool has_read_body() const { return pieces_.is_done(); }

    // Adds the framing and the empty line to `head`, and writes it. A body without a length is sent
    // in chunks, or to a client of HTTP/1.0 until the connection closes.
    void begin_response(Chain& out, std::string& head, int status, std::optional<uint64_t> length);
    bool is_responding() const { return response_ != Response::None; }
    // False in a response to HEAD, or with the status 204 or 304. send() then drops its piece.
    bool sends_body() const { return response_ > Response::HeadOnly; }
    // The bytes that the announced length still lacks.
    uint64_t unwritten() const { return unwritten_; }
    // The piece is Bytes, which `out` may share, or a view, which it copies.
    void send(Chain& out, const auto& piece) {
        if (piece.empty() || !sends_body()) return;
        if (response_ == Response::Chunks) out.append(chunk_line(piece.size()));
        out.append(piece);
        if (response_ == Response::Chunks) out.append("\r\n");
        unwritten_ -= std::min<uint64_t>(unwritten_, piece.size());
    }
    // If the response is missing or shorter than its length, it is the last one.
    void end_response(Chain& out);

    // Makes the present response the last one.
    void close() { closes_ = true; }
    bool closes() const { return closes_; }

private:
    enum class Response : uint8_t { None, HeadOnly, Plain, Chunks };

    HeadScanner scanner_;
    BodyPieces pieces_;
    BytesBuilder body_;
    uint64_t unwritten_ = 0;
    Response response_ = Response::None;
    KeepAlive keep_alive_ = KeepAlive::ToOldClients;
    bool is_in_head_ = false, closes_ = false;
    bool is_old_ = false, wants_only_head_ = false, expects_continue_ = false;  // of the request
};

}  // namespace asterias::http
