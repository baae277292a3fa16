#include "tool/rabbitmq/url.h"

#include <algorithm>

#include "base/ascii.h"
#include "proto/http/url.h"

namespace asterias::app::from_rabbitmq {
namespace {

Result<std::string> decoded_part(std::string_view text) {
    if (auto plain = http::percent_decoded(text)) return std::move(*plain);
    return fail(Errc::InvalidArgument, "in a URL, write a percent sign as %25");
}

}  // namespace

Result<Url> Url::parse(std::string_view text) {
    const http::Url parts =
        http::Url::split(text, http::Url::Syntax::AnyPassword).value_or(http::Url{});
    Url url{.is_amqp = text.starts_with("amqp"),
            .has_tls = parts.scheme == "amqps" || parts.scheme == "https"};
    const auto malformed = [&url] {
        return fail(Errc::InvalidArgument,
                    url.is_amqp ? "the URL of RabbitMQ is amqp://[USER@]HOST[:PORT][/VHOST], or "
                                  "the same with amqps; write the virtual host / as %2F"
                                : "the URL of the management API is http://HOST[:PORT][/PREFIX], "
                                  "or the same with https");
    };
    if (!url.has_tls && parts.scheme != "amqp" && parts.scheme != "http") return malformed();
    url.user = TRY(decoded_part(parts.user()));
    url.password = TRY(decoded_part(parts.password()));
    if (std::ranges::any_of(parts.authority + parts.target,
                            [](unsigned char c) { return c <= ' ' || c == '?' || c == '#'; }))
        return malformed();
    std::string_view path = parts.target;
    if (!url.is_amqp)
        url.path = path.substr(0, path.size() - path.ends_with('/'));
    else if (take_prefix(path, "/"))
        url.path = TRY(decoded_part(path));
    const uint16_t usual = url.is_amqp ? (url.has_tls ? kAmqpsPort : kAmqpPort)
                                       : (url.has_tls ? kManagementTlsPort : kManagementPort);
    auto address = port::Address::parse(parts.authority, usual);
    if (!address || address->port == 0) return malformed();
    url.address = std::move(*address);
    return url;
}

}  // namespace asterias::app::from_rabbitmq
