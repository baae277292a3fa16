// The target of a request, behind /webhdfs/v1.
#include "base/check.h"
#include "edge/webhdfs/request.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    std::string_view query(reinterpret_cast<const char*>(data), size);
    const std::string_view path = http::cut(query, "?");
    const auto request = edge_webhdfs::Request::parse(path, query);
    if (!request) return 0;
    CHECK(edge_webhdfs::HdfsPath::parse(request->place.shown()).value() == request->place,
          "a path reads back as it is shown");
    std::ignore = edge_webhdfs::HdfsPath::parse(request->text("destination"));
    std::ignore = request->number("offset", 0);
    std::ignore = request->flag("overwrite");
    return 0;
}
