// Bytes of a client. The requests and the refusal do not depend on how the bytes are cut.
// The same bytes are also read as a URL, and as a response.
#include "base/check.h"
#include "proto/http/request_test_reader.h"
#include "proto/http/response.h"
#include "proto/http/url.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    CHECK(http::read_all(text, size) == http::read_all(text, 1 + size % 7), "cuts do not matter");
    for (const auto syntax : {http::Url::Syntax::Standard, http::Url::Syntax::AnyPassword}) {
        const auto url = http::Url::split(text, syntax);
        if (!url) continue;
        const std::string login = url->login ? *url->login + "@" : "";
        CHECK(url->scheme + "://" + login + url->authority + url->target == text,
              "the parts are the whole URL");
        CHECK(!url->authority.contains('@'), "a login is no part of the authority");
    }
    if (const auto endpoint = http::parse_endpoint(text))
        CHECK((endpoint->authority + endpoint->target).find_first_of(" \r\n") == text.npos,
              "a URL cannot add to a request");
    CHECK(http::percent_decoded(http::percent_encoded(text)) == text, "escapes lose nothing");
    CHECK(http::percent_decoded_leniently(text).size() <= size, "decoding adds nothing");
    http::ResponseReader reader({.total_bytes = 1024}, size % 2 == 0);
    const size_t taken = reader.read(text.substr(0, size / 2));
    CHECK(taken <= size / 2, "the reader stays within its input");
    reader.read(text.substr(taken));
    reader.end({Errc::Closed, "the input has ended"});
    CHECK(reader.take().body.size() <= 1024, "a body stays within its limit");
    return 0;
}
