#include <gtest/gtest.h>

#include "proto/acme/objects.h"

namespace asterias::acme {
namespace {

TEST(Acme, AUrlIsHttpsAndCannotAddToARequest) {
    const http::Endpoint url = read_url("https://[::1]:14000/dir?x").value();
    EXPECT_EQ(url.host, "::1");
    EXPECT_EQ(url.port, 14000);
    EXPECT_EQ(url.target, "/dir?x");
    EXPECT_EQ(read_url("https://ca.example").value().port, 443);
    for (const char* wrong : {"", "http://ca.example/", "https://", "https://a@ca.example/",
                              "https://ca.example:0/", "https://ca.example:65536/", "https://[::1",
                              "https://ca.example/a b", "https://ca.example/\r\nX: y"})
        EXPECT_FALSE(read_url(wrong)) << wrong;
}

TEST(Acme, AResponseHasItsNonceOrNamesItsLimit) {
    EXPECT_EQ(response_of({.status = 200, .fields = {{"replay-nonce", "n"}}}).value().nonce, "n");
    const auto endless = response_of({.status = 200, .failure = Error{Errc::Limit, ""}});
    EXPECT_TRUE(endless.error().context.ends_with("(acme-response-bytes-max)"));
}

TEST(Acme, RetryAfterIsSecondsOrADate) {
    const auto pause_of = [](const char* header) {
        Response response;
        response.retry_after = header;
        return response.pause({int64_t{784'111'777} * 1'000'000});
    };
    EXPECT_EQ(pause_of("120"), seconds(120));
    EXPECT_EQ(pause_of("Sun, 06 Nov 1994 08:50:37 GMT"), seconds(60));
    EXPECT_EQ(pause_of("Sun, 06 Nov 1994 08:00:00 GMT"), seconds(0));
    EXPECT_EQ(pause_of("99999999999999"), std::chrono::days(7));
    EXPECT_EQ(pause_of("soon"), seconds(0));
}

}  // namespace
}  // namespace asterias::acme
