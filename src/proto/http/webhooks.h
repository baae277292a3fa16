// proto/http/webhooks.h: reads the settings that name webhooks. No error repeats a URL or a token.
// Threading: a pure function.
#pragma once

#include <map>

#include "base/result.h"
#include "proto/http/url.h"

namespace asterias::http {

struct Webhook {
    Endpoint endpoint;
    std::string authorization{};  // the value of that header, or empty
};
using Webhooks = std::map<std::string, Webhook, std::less<>>;

// Both texts are NAME=VALUE, separated by commas. Errors: InvalidArgument.
Result<Webhooks> read_webhooks(std::string_view urls, std::string_view tokens);

}  // namespace asterias::http
