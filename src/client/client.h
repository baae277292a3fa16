// client/client.h: small blocking clients for the command line: RESP and HTTP GET, with a deadline.
// Threading: one thread each.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "client/tls/client_tls.h"
#include "port/net.h"
#include "proto/http/url.h"
#include "proto/resp/reply_parser.h"
#include "runtime/epoll/system.h"

namespace asterias::app {

// The numeric addresses of a host, at least one. A name is resolved, which blocks.
Result<std::vector<runtime::SocketAddress>> resolve(const port::Address& address);

// A connected TCP socket; every call fails with Timeout after `timeout` without progress.
class Socket {
public:
    // A name is resolved, which blocks. `tls`: null for a plain one.
    static Result<Socket> connect(const port::Address& address, Duration timeout,
                                  std::shared_ptr<tls::ClientContext> tls = nullptr);
    explicit Socket(runtime::Fd connected) : fd_(std::move(connected)) {}
    // From now on.
    void set_timeout(Duration timeout);
    Result<void> write(std::string_view text);
    // At least one byte, or an empty string at the end of the stream.
    Result<std::string> read();

private:
    static Result<Socket> connect(const runtime::SocketAddress& to, Duration timeout);
    std::string trouble() const;  // of the call that just failed
    runtime::Fd fd_;
    std::optional<tls::ClientStream> tls_;
};

// How a door is entered.
struct Access {
    std::string user = "default";
    std::string password;                     // empty: nobody in particular
    std::shared_ptr<tls::ClientContext> tls;  // null: plain
};

class RespClient {
public:
    using Command = std::vector<std::string>;
    // Conflict: the door refuses the user; the text is its own.
    static Result<RespClient> connect(const port::Address& address, Duration timeout,
                                      const Access& access = {});
    // From now on, for each call.
    void set_timeout(Duration timeout) { socket_.set_timeout(timeout); }
    Result<resp::Value> call(const Command& command);
    // All are sent, then answered, in their order.
    Result<std::vector<resp::Value>> call_all(const std::vector<Command>& commands);

    // For a caller that has written its request to the socket itself.
    explicit RespClient(Socket socket) : socket_(std::move(socket)) {}
    Result<resp::Value> answer();

private:
    Socket socket_;
    resp::ReplyParser parser_;
    Bytes received_;
    size_t parsed_ = 0;  // bytes of it
};

// The commands as a client sends them.
std::string request_text(const std::vector<RespClient::Command>& commands);

struct HttpAnswer {
    int code = 0;
    std::string body;
    std::vector<std::pair<std::string, std::string>> headers{};  // names in lower case

    // The first value of this header, or null.
    const std::string* header(std::string_view name) const;
};
// For a request that the node passes on to a service.
struct HttpPassage {
    std::vector<std::string> headers;  // "Name: value"
    bool was_sent = false;             // after an error: the node may have received the request
};
// One request; `path` has its query. The whole answer is
// there within `timeout`, or it is an error. User and TLS are those of client/login.h.
Result<HttpAnswer> http_ask(const port::Address& address, const std::string& method,
                            const std::string& path, Duration timeout, const std::string& body = "",
                            HttpPassage* passage = nullptr);
// True if a node refuses the user, the password, the host name or a connection without TLS.
bool denies_access(const HttpAnswer& answer);
// The body of GET path. Conflict: access is denied. Any other status than 200 is Unavailable.
Result<std::string> http_get(const port::Address& address, const std::string& path,
                             Duration timeout);
using http::percent_encoded;

}  // namespace asterias::app
