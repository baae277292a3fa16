// edge/http/openapi.h: the description of the API in OpenAPI 3.1.
#pragma once

#include <map>
#include <string>

namespace asterias::edge_http {

// openapi.json, with the version and a schema for each row of the command table filled in.
// `paths` has a Path Item for each further path; one that openapi.json describes itself is left
// out.
std::string openapi_document(std::string_view version,
                             const std::map<std::string, std::string>& paths);
// openapi.json as it is in the source.
std::string_view openapi_template();

}  // namespace asterias::edge_http
