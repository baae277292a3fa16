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

    // "FILE:LINE: what". For a value that the file lacks, it is the line of the table around it.
    std::string explain(const json::Mistake& mistake) const;
};

// Errors: InvalidArgument, as "FILE:LINE: what".
Result<TomlDocument> read_toml(std::string_view text, std::string_view file_name);

// A name as a step of a JSON pointer, with its slash in front (RFC 6901).
std::string pointer_step(std::string_view name);
// A key or a value as TOML writes it, on one line. TOML has no null, so such members are left out.
std::string toml_key(std::string_view name);
std::string toml_value(const json::Value& value);

}  // namespace asterias::config
