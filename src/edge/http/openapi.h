// edge/http/openapi.h: the description of the API in OpenAPI 3.1. It is made from the command
// tables, the structs of the replies, and the outline openapi.txt of each module. The outline here
// explains the notation.
#pragma once

#include <map>
#include <string>
#include <vector>

namespace asterias::edge_http {

// `paths` maps extra paths to OpenAPI Path Items. Paths that an openapi.txt describes are skipped.
std::string openapi_document(std::string_view version,
                             const std::map<std::string, std::string>& paths);

struct Outline {
    std::string_view name, text;
};
std::vector<Outline> openapi_outlines();

}  // namespace asterias::edge_http
