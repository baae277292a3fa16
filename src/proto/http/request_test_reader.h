// For the tests and the fuzzer: reads requests as a connection does.
#pragma once

#include "base/check.h"
#include "proto/http/server.h"

namespace asterias::http {

// Feeds in the text `step` bytes at a time. Returns "METHOD path name=value [body];" for each
// request, followed by the status code if a request is refused.
inline std::string read_all(std::string_view text, size_t step) {
    constexpr size_t kHeadBytes = 2000, kBodyBytes = 100;
    std::string out;
    ServerConnection connection;
    Chain sent;
    const auto refused = [&](const Refusal& refusal) {
        CHECK(connection.closes(), "no request is read after a refusal");
        return out + std::to_string(refusal.code);
    };
    bool has_head = false;
    for (size_t at = 0, end = step;;) {
        const std::string_view input = text.substr(0, end);
        if (has_head) {
            const auto body = connection.read_body(input, at, kBodyBytes);
            if (!body) return refused(body.error());
            if (*body) {
                out += "[" + (*body)->str() + "];";
                std::string head;
                connection.begin_response(sent, head, 200, 0);
                connection.end_response(sent);
                has_head = false;
                continue;
            }
        } else if (const auto head = connection.read_head(input, at, kHeadBytes); !head) {
            return refused(head.error());
        } else if (*head) {
            out += (*head)->method + " " + percent_decoded((*head)->path).value_or("?") + " ";
            for (const auto& [name, value] : parse_query((*head)->query_text).value_or(Pairs()))
                out += name + "=" + value + " ";
            has_head = true;
            continue;
        }
        if (end >= text.size()) return out;
        end += step;
    }
}

}  // namespace asterias::http
