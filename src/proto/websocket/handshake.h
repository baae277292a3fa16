// proto/websocket/handshake.h: the HTTP request that opens a WebSocket, and its response.
// Threading: pure functions. Reference: RFC 6455, sections 4.2 and 10.2.
#pragma once

#include <span>
#include <string>

#include "proto/http/message.h"

namespace asterias::websocket {

struct Opening {
    std::string challenge;      // the response carries the SHA-1 of this text
    std::string_view protocol;  // one of those that the server speaks
};
// Chooses the first subprotocol of the client that is among `protocols`. Every path is accepted.
std::expected<Opening, http::Refusal> read_opening(const http::Message& request,
                                                   std::span<const std::string_view> protocols);
// `digest` is the SHA-1 of Opening::challenge, as 20 bytes.
std::string response_to(const Opening& opening, std::string_view digest);
std::string response_to(const http::Refusal& refusal);

// A browser lets every page open a WebSocket to every address, and names the page in `Origin`.
// Returns false for a request without that header, and for these origins:
// 1. One of `trusted`, which are separated by commas. The item * stands for all.
// 2. A page that the browser's own machine has served.
// 3. A page from the numeric address that the request goes to. A name would not do, because its
//    owner can point it at any address after the page has loaded (DNS rebinding).
// 4. The server itself, in a request that lacks the headers of browsers. paho sends such requests.
bool is_from_foreign_page(const http::Message& request, std::string_view trusted);

}  // namespace asterias::websocket
