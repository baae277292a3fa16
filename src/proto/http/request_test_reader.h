// For the tests and the fuzzer: reads requests as a connection does.
#pragma once

#include "proto/http/request.h"

namespace asterias::http {

// "METHOD path name=value [body];" for each request, then the status of a refusal. The text arrives
// `step` bytes at a time.
inline std::string read_all(std::string_view text, size_t step) {
    constexpr size_t kHeadBytes = 2000, kBodyBytes = 100;
    std::string out;
    HeadReader heads;
    std::optional<BodyReader> body;
    for (size_t at = 0, end = step;;) {
        const Bytes input = Bytes::literal(text.substr(0, end));
        if (body) {
            const auto read = body->next(input, at);
            if (!read) return out + std::to_string(read.error().code);
            if (*read) {
                out += "[" + (*read)->str() + "];";
                body.reset();
                continue;
            }
        } else if (const auto head = heads.next(input, at, kHeadBytes); !head) {
            return out + std::to_string(head.error().code);
        } else if (*head) {
            out += (*head)->method + " " + percent_decoded((*head)->path).value_or("?") + " ";
            for (const auto& [name, value] : parse_query((*head)->query_text).value_or(Pairs()))
                out += name + "=" + value + " ";
            body.emplace(**head, kBodyBytes);
            continue;
        }
        if (end >= text.size()) return out;
        end += step;
    }
}

}  // namespace asterias::http
