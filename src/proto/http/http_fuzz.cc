// Bytes of a client. The requests and the refusal do not depend on how the bytes are cut.
// The same bytes are also read as a URL.
#include "base/check.h"
#include "proto/http/request_test_reader.h"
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
    return 0;
}
