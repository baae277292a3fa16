// tool/kafka/tunnel.h: connections to brokers that are logged in before librdkafka uses them.
//
// Before version 2.6.1, librdkafka repeats its nonce in the last message of SCRAM, which Kafka 4
// refuses. So the import does TLS and SCRAM itself, and librdkafka speaks the plain protocol into a
// socket pair, which no other process can reach. Threading: any thread; each connection has one.
#pragma once

#include <future>
#include <list>
#include <mutex>
#include <string>
#include <string_view>

#include "base/result.h"
#include "client/client.h"
#include "tool/kafka/login.h"

namespace asterias::app::from_kafka {

// The client's side of a login with SCRAM (RFC 5802), without channel binding.
// Like Kafka, it applies no SASLprep. Threading: a value.
struct ScramClient {
    std::string mechanism;  // SCRAM-SHA-256 or SCRAM-SHA-512
    std::string user, password;
    std::string nonce{};  // new for each login

    std::string first_message() const;

    struct Answer {
        std::string message;
        std::string acceptance;  // the last message of a server that knows the password
    };
    // Errors: Conflict.
    Result<Answer> answer(std::string_view challenge) const;
};

// With this property, a client uses a Tunnel. librdkafka does not receive it.
inline constexpr const char* kTunnelProperty = "asterias.tunnel";

class Tunnel {
public:
    // Takes the properties for TLS and SASL out of `properties`.
    // Errors: Conflict for one that only librdkafka can fulfil; InvalidArgument for a wrong file.
    static Result<std::unique_ptr<Tunnel>> make(Properties& properties);

    // Makes the descriptor `socket` a connection to `broker`, and returns 0 or an error number.
    // Requires: the descriptor is closed before the Tunnel is destroyed.
    int connect(int socket, std::string_view broker);
    // Returns the last failure once. It is Conflict for a refused login or TLS handshake.
    std::optional<Error> take_trouble();

private:
    Result<> serve(int near, const port::Address& broker) const;

    ScramClient login_;
    std::shared_ptr<tls::ClientContext> tls_;
    std::mutex mutex_;
    std::optional<Error> trouble_;
    std::list<std::future<void>> connections_;  // the last member, so that their threads end first
};

}  // namespace asterias::app::from_kafka
