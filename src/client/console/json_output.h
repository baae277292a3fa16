// client/console/json_output.h: what commands print with --json. Threading: one thread.
#pragma once

#include <string_view>

#include "wire/json/writer.h"

namespace asterias::app {

// Prints the document as one line of standard output.
void print_json(const json::Document& document);
// The fields `error` and `exit_code`.
json::Object error_fields(std::string_view error, int exit_code);
// The field NAME if `bytes` are UTF-8, or else NAME_base64, so that nothing is lost.
json::Object bytes_field(std::string_view name, std::string_view bytes);

}  // namespace asterias::app
