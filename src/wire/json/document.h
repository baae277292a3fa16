// wire/json/document.h: writes a value that was parsed as JSON again. Threading: a pure function.
#pragma once

#include "wire/json/json.h"

namespace asterias::json {

inline std::string document_of(const Value& value) {
    if (value.kind == Value::Kind::Null) return "null";
    if (value.kind == Value::Kind::String) return quoted(value.text.view());
    if (value.kind < Value::Kind::Array) return value.text.str();
    const bool has_names = value.kind == Value::Kind::Object;
    std::string text(has_names ? "{" : "[");
    for (size_t i = 0; i < value.items.size(); ++i) {
        if (i > 0) text += has_names && i % 2 == 1 ? ':' : ',';
        text += document_of(value.items[i]);
    }
    return text + (has_names ? '}' : ']');
}

}  // namespace asterias::json
