// Any bytes as the response to a check, whole and in pieces, and as a URL.
#include "base/check.h"
#include "facet/health/probe.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias::health;
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    for (const Probe::Kind kind : {Probe::Kind::Http, Probe::Kind::Grpc}) {
        for (const size_t step : {size, size_t{7}}) {
            const Probe probe{.kind = kind, .host = "a", .path = "/", .follows_redirects = true};
            Dialogue dialogue(probe);
            for (size_t at = 0, end = 0; end < size;) {
                end = std::min(size, end + step);
                at += dialogue.take(input.substr(at, end - at));
                CHECK(at <= end, "only what was shown is consumed");
            }
            dialogue.take_end();
            CHECK(dialogue.verdict, "a dialogue ends with a verdict");
        }
    }
    if (Probe probe{.host = "a", .port = 80, .path = "/b/c"}; redirect(probe, input))
        CHECK((probe.host + probe.path).find_first_of(" \r\n") == std::string::npos,
              "a URL cannot add a line to a request");
    std::ignore = is_host_name(input);
    return 0;
}
