#include "edge/dashboard/files.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "port/disk.h"

namespace asterias::dashboard {
namespace {

constexpr std::string_view kManualPath = "/manual/";

std::string_view type_of(std::string_view name) {
    if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
    if (name.ends_with(".css")) return "text/css; charset=utf-8";
    if (name.ends_with(".png")) return "image/png";
    return name.ends_with(".svg") ? "image/svg+xml" : "text/html; charset=utf-8";
}

// Accepts only one spelling of each file, and no name that leaves the manual's directory.
bool is_manual_name(std::string_view name) {
    const auto is_plain = [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
               std::string_view("-_./").contains(c);
    };
    return std::ranges::all_of(name, is_plain) && name.contains('.') && !name.starts_with('.') &&
           !name.starts_with('/') && !name.contains("/.") && !name.contains("//");
}

// Reads a file when it is first requested, and keeps it. All responses then share its bytes, so
// the memory is bounded by the size of the manual.
class InstalledManual {
public:
    InstalledManual(port::Disk& disk, std::string directory)
        : disk_(disk), directory_(std::move(directory)) {}

    // The door keeps this object and the request until the task has ended.
    port::Task<edge_http::Response> answer(edge_http::Request& request) {
        std::string name(std::string_view(request.path).substr(kManualPath.size()));
        if (name.empty() || name.ends_with('/')) name += "index.html";
        if (is_manual_name(name) && !handlers_.contains(name)) {
            Result<Bytes> content = co_await port::read_file(disk_, directory_ + "/" + name);
            if (content)
                handlers_.emplace(name,
                                  edge_http::file_route(name, type_of(name), *content).handler);
        }
        if (!handlers_.contains(name))
            co_return edge_http::problem(404, "the manual has no such page");
        port::Task<edge_http::Response> response = handlers_.at(name)(request);
        co_return co_await std::move(response);
    }

private:
    port::Disk& disk_;
    const std::string directory_;
    std::map<std::string, edge_http::Handler> handlers_;
};

}  // namespace

void serve_files(edge_http::Door& door, const std::optional<std::string>& manual) {
    for (auto [name, text] : files()) {
        if (manual && name == "installed.js") text = "export const hasManual = true;\n";
        door.add(edge_http::file_route(name == "index.html" ? "/" : "/ui/" + std::string(name),
                                       type_of(name), Bytes::literal(text)));
    }
    if (!manual) return;
    const auto pages = std::make_shared<InstalledManual>(door.shard().disk(), *manual);
    door.add({std::string(kManualPath) + "*", "GET", edge_http::Rule::File,
              [pages](edge_http::Request& request) { return pages->answer(request); }});
}

}  // namespace asterias::dashboard
