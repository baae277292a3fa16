// proto/grpc/transport.h: the server's side of one connection that carries calls, as HTTP/2 (RFC
// 9113) or as HTTP/1.1. Bytes go in and events come out; answers go in and bytes come out.
// 1. A stream has a Head, then any Data, then at most one End. Reset may come at any time after the
//    Head, and nothing follows it.
// 2. A stream that the owner has finished has no further events, except those not yet taken.
// 3. The methods that name a stream do nothing if that stream has ended.
// Threading: one owner.
#pragma once

#include <memory>

#include "base/chain.h"
#include "proto/grpc/limits.def"
#include "proto/http/request.h"

namespace asterias::grpc {

// A client may send so much on a stream before the owner calls consume().
inline constexpr uint32_t kStreamWindowBytes = 256 * 1024;

using StreamId = int32_t;

struct Event {
    enum class Kind : uint8_t { Head, Data, End, Reset };
    Kind kind;
    StreamId stream;
    http::Head head{};
    Bytes data{};
};

class Transport {
public:
    virtual ~Transport() = default;

    // Returns how many bytes it has taken. The rest is shown again with what follows it.
    virtual size_t receive(const Bytes& input) = 0;
    // True if receive() takes nothing until a stream is finished.
    virtual bool is_busy() const = 0;
    // True if the client has sent a part of a request, and owes the rest.
    virtual bool is_in_request() const = 0;
    // The bytes of a request that no event has carried yet.
    virtual size_t held_bytes() const = 0;
    std::vector<Event> take_events() { return std::exchange(events_, {}); }
    // The client may send so many further bytes on the stream.
    virtual void consume(StreamId stream, size_t bytes) = 0;

    // A whole answer.
    virtual void answer(StreamId stream, int status, const http::Pairs& fields, Bytes body) = 0;
    // An answer in parts, with the status 200. HTTP/1.1 leaves the trailers out.
    virtual void begin(StreamId stream, const http::Pairs& fields) = 0;
    virtual void send(StreamId stream, Bytes part) = 0;
    virtual void finish(StreamId stream, http::Pairs trailers) = 0;
    // The bytes of answers that write() has not handed out yet.
    virtual size_t unsent(StreamId stream) const = 0;
    virtual size_t unsent() const = 0;

    // Appends what the client may receive now, and stops once that is `room` bytes or more.
    virtual void write(Chain& out, size_t room) = 0;
    // Takes no further streams.
    virtual void shut_down() = 0;
    // True if the connection is to be closed behind what write() has handed out.
    virtual bool is_over() const = 0;

protected:
    std::vector<Event> events_;
};

// Whether the first bytes of a client are those of HTTP/2, or nullopt if they are too few to tell.
std::optional<bool> is_http2(std::string_view first);
std::unique_ptr<Transport> make_http2();
// It reports the body of a request when all of it has arrived.
std::unique_ptr<Transport> make_http1(size_t body_bytes_max);

}  // namespace asterias::grpc
