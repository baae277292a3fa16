#include "proto/s3/browser/display.h"

#include "base/ascii.h"

namespace asterias::s3 {

Checked<> check_overrides(const Request& request, bool has_user) {
    for (const char* name :
         {"response-cache-control", "response-content-disposition", "response-content-encoding",
          "response-content-language", "response-content-type", "response-expires"}) {
        const std::string_view value = request.parameter(name).value_or("");
        if (!value.empty() && !has_user)
            return fault(400, "InvalidRequest", std::string(name) + " needs a signed request");
        if (!http::is_header_value(value))
            return invalid(std::string(name) + " has a character that no header may have");
    }
    return {};
}

// A browser uses the last type of a list, and takes every subtype that ends with "+xml" for XML,
// which can hold scripts.
bool needs_sandbox(std::string_view content_type) {
    if (content_type.contains(',') || !http::is_header_value(content_type)) return true;
    const std::string essence = http::lower(http::trimmed(http::cut(content_type, ";")));
    std::string_view subtype = essence;
    const bool is_media = take_prefix(subtype, "audio/") || take_prefix(subtype, "video/");
    if (is_media) return !http::is_token(subtype) || subtype.contains("xml");
    return essence != "application/pdf";
}

}  // namespace asterias::s3
