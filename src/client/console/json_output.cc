#include "client/console/json_output.h"

#include <cstdio>

#include "wire/json/json.h"

namespace asterias::app {

void print_json(const json::Document& document) { std::puts(document.text().c_str()); }

json::Object error_fields(std::string_view error, int exit_code) {
    return json::Object().add("error", error).add("exit_code", exit_code);
}

json::Object bytes_field(std::string_view name, std::string_view bytes) {
    if (json::is_utf8(bytes)) return json::Object().add(name, bytes);
    return json::Object().add(std::string(name) + "_base64", json::to_base64(bytes));
}

}  // namespace asterias::app
