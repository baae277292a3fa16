// What a certificate authority sends: a URL, a response, and the objects in its body.
#include "base/check.h"
#include "base/text.h"
#include "proto/acme/objects.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    if (const auto url = acme::read_url(text))
        CHECK((url->authority + url->target).find_first_of(" \r\n") == std::string::npos,
              "a URL cannot add to a request");
    http::ResponseReader reader({.total_bytes = acme::kResponseBytesMax}, false);
    reader.read(text);
    reader.end({Errc::Closed, "the input has ended"});
    const auto whole = acme::response_of(reader.take());
    if (!whole) return 0;
    const acme::Response& response = *whole;
    CHECK(response.pause({}) >= Duration(), "a pause is not negative");
    std::ignore = acme::read_directory(response.body);
    for (const acme::Problem& problem :
         {acme::read_problem(response.body), acme::read_order(response.body).error,
          acme::read_authorization(response.body).error})
        CHECK(without_controls(problem.describe()) == problem.describe(), "it is safe to print");
    return 0;
}
