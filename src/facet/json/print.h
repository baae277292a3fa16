// facet/json/print.h: values as JSON text, and as the types of RESP.
// Each function throws Refusal if the command's reply grows beyond reply-bytes-max.
#pragma once

#include "core/store/reply/reply.h"
#include "facet/json/document.h"

namespace asterias::rejson {

struct Layout {
    std::string_view indent{}, newline{}, space{};
};

// A bulk string with the text of the value.
kv::Reply text_reply(Document& document, const Value& value, const Layout& layout = {});
// A bulk string with the text that a string, or the name of a member, stands for.
kv::Reply string_reply(Workspace& work, std::string_view token);
// An integer or a double.
kv::Reply number_reply(std::string_view token);

enum class Shape : uint8_t {
    Tagged,   // JSON.RESP: a container is an array that begins with its bracket
    Shallow,  // FORMAT EXPAND1: strings and containers are JSON text
    Native,   // FORMAT EXPAND: the arrays and maps of RESP3
};
kv::Reply shaped_reply(Document& document, const Value& value, Shape shape,
                       const Layout& layout = {});

}  // namespace asterias::rejson
