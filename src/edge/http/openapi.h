// edge/http/openapi.h: the description of the API in OpenAPI 3.1.
#pragma once

#include <string>

namespace asterias::edge_http {

// openapi.json, with the version and a schema for each row of the command table filled in.
std::string openapi_document(std::string_view version);
// openapi.json as it is in the source.
std::string_view openapi_template();

}  // namespace asterias::edge_http
