#include "proto/http/webhooks.h"

#include "proto/http/request.h"

namespace asterias::http {

Result<Webhooks> read_webhooks(std::string_view urls, std::string_view tokens) {
    Webhooks all;
    for (std::string_view url : items_of(urls)) {
        const std::string_view name = cut(url, "=");
        const auto endpoint = parse_endpoint(url);
        if (!is_token(name) || !endpoint || !all.emplace(name, Webhook{*endpoint}).second)
            return fail(Errc::InvalidArgument,
                        "s3-webhooks takes distinct names with URLs that have no login, as in "
                        "primary=https://hooks.example.com/s3");
    }
    for (std::string_view token : items_of(tokens)) {
        const auto found = all.find(cut(token, "="));
        if (found == all.end() || token.empty() || !is_header_value(token))
            return fail(Errc::InvalidArgument,
                        "s3-webhook-tokens takes NAME=TOKEN, with the names of s3-webhooks");
        // As in MinIO, a token may bring its own scheme.
        found->second.authorization = (token.contains(' ') ? "" : "Bearer ") + std::string(token);
    }
    return all;
}

}  // namespace asterias::http
