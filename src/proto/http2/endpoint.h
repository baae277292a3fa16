// proto/http2/endpoint.h: either end of one HTTP/2 connection, for a proxy. It turns received bytes
// into events, and messages into bytes to send. Heads are in the text of HTTP/1.1 (endpoint.h).
// nghttp2 has the frames, HPACK, flow control, and most checks of RFC 9113, section 8.
// 1. A stream has a Head, then any Data, then at most one End. At a client, heads with a status 1xx
//    may come first. Closed may come at any time, and is the last event of a stream.
// 2. The Data of a message never exceeds its Content-Length, and End comes only if they are equal.
// 3. At most kWindowBytes of a stream's Data are not yet released. A stream that waits does not
//    stop the others.
// 4. A client reopens the window of the connection at once. A server does so only in widen().
// 5. The methods that name a stream do nothing if that stream is closed.
// Threading: one owner. It makes no callbacks. Reference: RFC 9113.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/chain.h"
#include "proto/http/message.h"
#include "proto/http2/limits.def"

namespace asterias::http2 {

// Translates between the field sections of HTTP/2 and heads in the text of HTTP/1.1, so that one
// parser judges the messages of both versions.
// 1. Each field becomes exactly one line. A field that could end a line or a head is refused.
// 2. Framing is never taken from a field, except Content-Length.
// Threading: one owner. Reference: RFC 9113, sections 8.2 and 8.3.

// Collects the fields of one head, or of trailers.
class FieldReader {
public:
    void clear();
    // Returns false if the field makes the message malformed.
    bool add(std::string_view name, std::string_view value);

    // These return a head without its final CR LF CR LF, as http::HeadScanner does, or nullopt if
    // the message is malformed. A body of unknown length is announced as chunked.
    std::optional<std::string> request(bool has_body) const;
    std::optional<std::string> response() const;
    // Each line ends in CR LF.
    std::string trailers() const;

private:
    std::string method_, path_, status_, cookies_;
    std::optional<std::string> authority_;
    std::string lines_;  // each line begins with CR LF
    bool has_length_ = false;
};

}  // namespace asterias::http2

struct nghttp2_session;

namespace asterias::http2 {

// The first bytes of a client. HTTP/1.1 reads them as the head kPrefaceHead and some more bytes.
inline constexpr std::string_view kPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
inline constexpr std::string_view kPrefaceHead = kPreface.substr(0, 14);

using StreamId = int32_t;

// The error codes of RFC 9113, section 7, that the proxy sends or acts on.
enum class Code : uint32_t { None = 0, Protocol = 1, Internal = 2, Refused = 7, Cancel = 8 };

struct Event {
    enum class Kind : uint8_t {
        Head,  // `text` is the head, or empty if the head is too long
        Data,
        End,     // `text` has the trailers, whose lines end in CR LF
        Room,    // is_full() has become false
        Closed,  // with Code::Refused, the peer has certainly not processed the request
    };
    Kind kind;
    StreamId stream;
    std::string text{};
    Bytes data{};
    Code code = Code::None;
};

class Endpoint {
public:
    enum class Role : uint8_t { Client, Server };

    Endpoint(Role role, size_t head_bytes_max);
    Endpoint(const Endpoint&) = delete;
    ~Endpoint();

    struct Received {
        size_t bytes = 0;       // the caller passes the rest again, with the next input
        bool is_tired = false;  // it has stopped early, to let the caller do other work first
    };
    Received receive(const Bytes& input);
    // Appends the bytes that can be sent now, and stops once it has appended `room` or more.
    void write(Chain& out, size_t room);
    // Replaces `to` with the events that receive() and write() have caused.
    void take_events(std::vector<Event>& to);
    // Lets the peer send so many more bytes on the stream.
    void release(StreamId id, size_t bytes);
    // Returns how many bytes of bodies the peer may still send on the whole connection.
    size_t window() const;
    // Requires: this is a server, and the window stays below 2 GiB.
    void widen(size_t bytes);

    // The lines of a `head` end in CR LF, and it lacks the empty line.
    // Requires: capacity() is not 0.
    StreamId request(std::string head, bool is_encrypted, bool has_body);
    void send_interim(StreamId id, std::string head);
    // If end() follows before write(), with no data or trailers, one frame has the whole response.
    void respond(StreamId id, std::string head);
    void send(StreamId id, const Bytes& piece);
    void end(StreamId id, std::string trailers = {});
    // Drops what is unsent. The event Closed follows when write() has produced the reset.
    void reset(StreamId id, Code code);

    bool is_open(StreamId id) const { return streams_.contains(id); }
    // Returns the bytes of a body that write() has not produced yet.
    size_t unsent(StreamId id) const;
    // If this returns true, the event Room follows when the peer has taken enough.
    bool is_full(StreamId id) const;
    // Returns how many streams a client may have open, which is 0 before the peer's settings have
    // arrived and after a GOAWAY.
    size_t capacity() const;
    bool has_settings() const { return has_settings_; }
    // Returns true while a head has arrived in part, during which no other stream can proceed.
    bool is_in_head() const { return is_in_head_; }

    // Asks the client to open no more streams, and refuses them after the next round trip.
    void announce_shutdown();
    // Refuses further streams. The open ones go on.
    void shut_down() { go_away(0); }
    bool is_going_away() const { return is_going_away_; }
    // Returns true if the connection must be closed once the output of write() is sent.
    bool is_over() const;

private:
    struct Stream {
        std::string head{};  // of a response that waits for write()
        Chain body{};
        std::string trailers{};
        bool has_head = false;      // the final head was received
        bool has_received = false;  // the end of the peer's message
        bool is_ended = false, has_sent = false, is_reset = false;
        bool is_deferred = false, was_full = false;
    };
    struct Callbacks;

    Stream* find(StreamId id);
    void go_away(uint32_t code);
    void break_off(uint32_t code);
    bool begin_frame(std::string_view header);
    void resume(StreamId id, Stream& stream);
    void submit_responses();
    int64_t fill(StreamId id, std::span<uint8_t> room, uint32_t& flags);

    int on_field(std::string_view name, std::string_view value);
    void on_fields(StreamId id, bool is_last);
    void on_data(StreamId id, const uint8_t* bytes, size_t size);
    void on_end(StreamId id, std::string trailers);
    void on_sent_end(StreamId id);
    void on_close(StreamId id, uint32_t code);

    const Role role_;
    const size_t head_bytes_max_;
    nghttp2_session* session_ = nullptr;
    std::map<StreamId, Stream> streams_;
    std::vector<StreamId> responses_;  // the streams whose `head` is set
    std::vector<Event> events_;
    FieldReader fields_;
    StreamId last_request_ = 0;
    const Bytes* input_ = nullptr;  // during receive()
    size_t frame_left_ = 0, head_bytes_ = 0, work_ = 0;
    size_t resets_ = 0, idle_frames_ = 0;
    bool has_settings_ = false, is_in_head_ = false, is_last_of_head_ = false;
    bool is_announced_ = false, is_going_away_ = false, is_broken_ = false;
};

}  // namespace asterias::http2
