// The input is read as a context, as a collector's response, as each setting, and as the words of a
// command, one in each line. A context survives storage, and a command takes at most one.
#include "base/check.h"
#include "proto/http/message.h"
#include "proto/trace/context.h"
#include "proto/trace/otlp.h"

namespace asterias::trace {
namespace {

void try_command(std::string_view rest) {
    resp::Request request;
    while (!rest.empty())
        request.push_back(Bytes::copy(http::cut(rest, "\n")));
    const Carrier carrier = carrier_of(request, IfOwn::Replace);
    if (carrier == Carrier::None) return;
    add_context(request, {1, 2, 3, kSampled, "a=\"\\"});
    CHECK(carrier_of(request) == Carrier::None, "the command has a context now");
}

void try_input(std::string_view input) {
    if (const auto context = unpack(input)) {
        CHECK(unpack(context->packed()) == context, "a context survives storage");
        CHECK(http::is_header_value(context->state), "a state fits into a header");
    }
    std::ignore = rejected_spans(input);
    std::ignore = read_endpoint(input);
    std::ignore = read_headers(input);
    std::ignore = read_ratio(input);
    try_command(input);
}

}  // namespace
}  // namespace asterias::trace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    asterias::trace::try_input({reinterpret_cast<const char*>(data), size});
    return 0;
}
