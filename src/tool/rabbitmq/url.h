// tool/rabbitmq/url.h: the addresses of a RabbitMQ. Threading: pure functions.
#pragma once

#include <string>

#include "base/result.h"
#include "port/net.h"

namespace asterias::app::from_rabbitmq {

inline constexpr uint16_t kAmqpPort = 5672, kAmqpsPort = 5671;
inline constexpr uint16_t kManagementPort = 15672, kManagementTlsPort = 15671;

// SCHEME://[USER[:PASSWORD]@]HOST[:PORT][/PATH], where the scheme is amqp, amqps, http or https.
struct Url {
    bool is_amqp = false, has_tls = false;
    port::Address address{};
    std::string user{}, password{};
    // For AMQP, this is the decoded virtual host. For HTTP, it is the prefix of all paths, with its
    // leading slash. It is empty if the URL ends after the port.
    std::string path{};

    // Errors: InvalidArgument, whose text does not repeat the password.
    static Result<Url> parse(std::string_view text);
};

}  // namespace asterias::app::from_rabbitmq
