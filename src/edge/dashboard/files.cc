#include "edge/dashboard/files.h"

namespace asterias::dashboard {
namespace {

std::string_view type_of(std::string_view name) {
    if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
    if (name.ends_with(".css")) return "text/css; charset=utf-8";
    return name.ends_with(".svg") ? "image/svg+xml" : "text/html; charset=utf-8";
}

}  // namespace

void serve_files(edge_http::Door& door) {
    for (const auto& [name, text] : files())
        door.add(edge_http::file_route(name == "index.html" ? "/" : "/ui/" + std::string(name),
                                       type_of(name), text));
}

}  // namespace asterias::dashboard
