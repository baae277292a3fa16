#include "proto/http/url.h"

#include <gtest/gtest.h>

namespace asterias::http::url_test {

std::string parts_of(std::string_view text, Url::Syntax syntax = Url::Syntax::Standard) {
    const auto url = Url::split(text, syntax);
    if (!url) return "none";
    return url->scheme + "|" + url->user() + "|" + url->password() + "|" + url->authority + "|" +
           url->target;
}

std::string text_of(const std::optional<HostAndPort>& server) {
    return server ? server->host + " " + std::to_string(server->port) : "none";
}

TEST(Url, AStandardTargetMayContainAnAtSign) {
    EXPECT_EQ(parts_of("https://h/a@b?c#d"), "https|||h|/a@b?c#d");
    EXPECT_EQ(parts_of("http://u:p:q@r@[::1]:80?a@b"), "http|u|p:q@r|[::1]:80|?a@b");
    EXPECT_EQ(parts_of("http://h#a@b"), "http|||h|#a@b");
    EXPECT_EQ(parts_of("://"), "||||");
    EXPECT_EQ(parts_of("h:80"), "none");
}

TEST(Url, APasswordMayContainAnyCharacter) {
    constexpr auto kSyntax = Url::Syntax::AnyPassword;
    EXPECT_EQ(parts_of("amqp://u:/?#@://%@h/%2F", kSyntax), "amqp|u|/?#@://%|h|/%2F");
    EXPECT_EQ(parts_of("kafka://u@a:1,b/", kSyntax), "kafka|u||a:1,b|/");
    EXPECT_EQ(Url::split("redis://@h", kSyntax).value().login, "");
    EXPECT_EQ(Url::split("redis://h", kSyntax).value().login, std::nullopt);
}

TEST(Url, AnAuthorityHasAPort) {
    EXPECT_EQ(text_of(parse_authority("h", 80)), "h 80");
    EXPECT_EQ(text_of(parse_authority("[::1]", 80)), "::1 80");
    EXPECT_EQ(text_of(parse_authority("[::1]:65535", 80)), "::1 65535");
    EXPECT_EQ(text_of(parse_authority(":1", 80)), " 1");
    EXPECT_EQ(text_of(parse_authority("h", 0)), "none");
    for (const char* wrong : {"h:", "h:0", "h:65536", "h:1x", "::1", "[::1", "[::1]1"})
        EXPECT_EQ(text_of(parse_authority(wrong, 80)), "none") << wrong;
}

TEST(Url, AnEndpointCannotAddToARequest) {
    EXPECT_EQ(text_of(parse_endpoint("http://A-b_c.d/x?y")), "A-b_c.d 80");
    EXPECT_EQ(text_of(parse_endpoint("https://[::1]")), "::1 443");
    EXPECT_EQ(parse_endpoint("https://h:1").value().target, "/");
    for (const char* wrong : {"ftp://h", "http://", "http://@h", "http://h?x", "http://h\r\n",
                              "http://[a-b]", "http://h/a b", "http://h/\r\nX: y"})
        EXPECT_EQ(text_of(parse_endpoint(wrong)), "none") << wrong;
}

TEST(Url, AnInvalidEscapeIsRefusedOrKept) {
    EXPECT_EQ(percent_encoded("aZ9-._~ /%\xff"), "aZ9-._~%20%2F%25%FF");
    EXPECT_EQ(as_url("/a=ü b/%2F+{?c&d"), "/a=%C3%BC%20b/%2F+%7B?c&d");
    EXPECT_EQ(percent_decoded("a+%2f%2F%2541"), "a+//%41");
    for (const char* wrong : {"%", "%4", "%4g", "%-1", "%%%"}) {
        EXPECT_EQ(percent_decoded(wrong), std::nullopt) << wrong;
        EXPECT_EQ(percent_decoded_leniently(wrong), wrong);
    }
    EXPECT_EQ(percent_decoded_leniently("%%41%"), "%A%");
}

}  // namespace asterias::http::url_test
