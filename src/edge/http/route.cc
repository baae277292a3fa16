#include "edge/http/route.h"

#include <algorithm>

#include "base/hash.h"

namespace asterias::edge_http {

Response json_response(std::string json, int code) {
    json += '\n';
    return {code, kJson, Bytes::copy(json)};
}

Response problem(int code, std::string_view detail, const json::Object& members) {
    const std::string_view word = detail.substr(0, detail.find(' '));
    const bool coded =
        word.size() > 2 && std::ranges::all_of(word, [](char c) { return c >= 'A' && c <= 'Z'; });
    json::Object body;
    body.add("title", http::reason_of(code)).add("status", code).add("code", coded ? word : "ERR");
    Response response = json_response(body.add("detail", detail).merge(members).text(), code);
    response.type = kProblem;
    if (code == 503 || code == 429) response.headers = "Retry-After: 1\r\n";
    return response;
}

port::Task<Response> at_once(Response response) { co_return std::move(response); }

bool names_tag(std::string_view condition, std::string_view tag) {
    return condition == "*" || condition.contains(tag);
}

Route file_route(std::string path, std::string_view type, const Bytes& content) {
    const std::string tag = '"' + std::to_string(stable_hash(content.view())) + '"';
    const std::string headers = "ETag: " + tag +
                                "\r\nContent-Security-Policy: default-src 'self'; img-src 'self' "
                                "blob:; media-src blob:; frame-ancestors "
                                "'none'; base-uri 'none'; form-action 'none'\r\n"
                                "Referrer-Policy: same-origin\r\n";
    return {std::move(path), "GET", Rule::File, [=](Request& request) {
                const bool known = names_tag(request.header("if-none-match").value_or(""), tag);
                return at_once({known ? 304 : 200, type, content, headers});
            }};
}

}  // namespace asterias::edge_http
