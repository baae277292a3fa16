#include <gtest/gtest.h>

#include "proto/acme/objects.h"
#include "proto/acme/response.h"

namespace asterias::acme {
namespace {

Result<Response> read_bytewise(std::string_view text, bool is_for_head = false) {
    ResponseReader reader(is_for_head);
    for (size_t at = 0, end = 1; end <= text.size(); ++end)
        at += reader.read(text.substr(at, end - at));
    reader.end();
    return *reader.result;
}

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

TEST(Acme, AResponseIsReadInEachFraming) {
    const std::string head = "HTTP/1.1 200 OK\r\nReplay-Nonce: n\r\n";
    for (const char* rest : {"Content-Length: 2\r\n\r\n{}", "\r\n{}",
                             "Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n"})
        EXPECT_EQ(read_bytewise(head + rest).value().body, "{}") << rest;
    EXPECT_EQ(read_bytewise(head + "Content-Length: 2\r\n\r\n", true).value().nonce, "n");
    EXPECT_FALSE(read_bytewise(head + "Content-Length: 2\r\n\r\n{"));
    ResponseReader endless(false);
    endless.read(head + "\r\n" + std::string(kResponseBytesMax, 'x'));
    EXPECT_EQ(endless.result.value().error().code, Errc::Limit);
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
