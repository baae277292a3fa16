// app/config/toml_document.h: reads a TOML file as a JSON document, and finds the line of a mistake
// that a reader of the JSON has found.
// 1. The members of an object have the order of the file.
// 2. Dates, times, inf and nan are refused, because JSON has no such values.
// 3. The size of the file and the depth of its values are bounded.
// Threading: pure functions.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "app/config/limits.def"
#include "base/result.h"
#include "wire/json/form.h"

namespace asterias::config {

struct TomlDocument {
    std::string json;
    std::string file_name;
    std::map<std::string, uint32_t> lines;  // by the JSON pointer of a value, such as /step/0/url

    // Returns "FILE:LINE: what". For a missing value, LINE is the line of the enclosing table.
    std::string explain(const json::Mistake& mistake) const;
};

// Errors: InvalidArgument, as "FILE:LINE: what".
Result<TomlDocument> read_toml(std::string_view text, std::string_view file_name);

// Returns `name` as one segment of a JSON pointer, with its leading slash (RFC 6901).
std::string pointer_step(std::string_view name);
// These format a key or a value as one line of TOML. Null members are omitted: TOML has no null.
std::string toml_key(std::string_view name);
std::string toml_value(const json::Value& value);

}  // namespace asterias::config
