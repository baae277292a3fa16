#include "tool/rabbitmq/url.h"

#include <algorithm>

#include "base/ascii.h"
#include "proto/http/request.h"

namespace asterias::app::from_rabbitmq {
namespace {

Result<std::string> decoded_part(std::string_view text) {
    if (auto plain = http::percent_decoded(text)) return std::move(*plain);
    return fail(Errc::InvalidArgument, "in a URL, write a percent sign as %25");
}

}  // namespace

Result<Url> Url::parse(std::string_view text) {
    Url url{.is_amqp = take_prefix(text, "amqp")};
    const auto malformed = [&url] {
        return fail(Errc::InvalidArgument,
                    url.is_amqp ? "the URL of RabbitMQ is amqp://[USER@]HOST[:PORT][/VHOST], or "
                                  "the same with amqps; write the virtual host / as %2F"
                                : "the URL of the management API is http://HOST[:PORT][/PREFIX], "
                                  "or the same with https");
    };
    if (!url.is_amqp && !take_prefix(text, "http")) return malformed();
    url.has_tls = take_prefix(text, "s");
    if (!take_prefix(text, "://")) return malformed();
    if (const size_t at = text.rfind('@'); at != text.npos) {
        const size_t colon = std::min(text.find(':'), at);
        url.user = TRY(decoded_part(text.substr(0, colon)));
        if (colon < at) url.password = TRY(decoded_part(text.substr(colon + 1, at - colon - 1)));
        text.remove_prefix(at + 1);
    }
    if (std::ranges::any_of(text, [](unsigned char c) { return c <= ' ' || c == '?' || c == '#'; }))
        return malformed();
    const std::string_view host = text.substr(0, text.find('/'));
    std::string_view path = text.substr(host.size());
    if (!url.is_amqp)
        url.path = path.substr(0, path.size() - path.ends_with('/'));
    else if (take_prefix(path, "/"))
        url.path = TRY(decoded_part(path));
    const uint16_t usual = url.is_amqp ? (url.has_tls ? kAmqpsPort : kAmqpPort)
                                       : (url.has_tls ? kManagementTlsPort : kManagementPort);
    const bool has_port = host.contains(':') && !host.ends_with(']');
    auto address =
        port::Address::parse(std::string(host) + (has_port ? "" : ":" + std::to_string(usual)));
    if (!address || address->host.empty() || address->port == 0) return malformed();
    url.address = std::move(*address);
    return url;
}

}  // namespace asterias::app::from_rabbitmq
