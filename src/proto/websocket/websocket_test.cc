// Tests the frames with the examples of RFC 6455, and the rule for origins.
#include "proto/websocket/websocket.h"

#include <gtest/gtest.h>

namespace asterias::websocket {
namespace {

using namespace std::string_literals;

// The mask and the masked text "Hello" of section 5.7.
constexpr const char* kHello = "\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58";

TEST(WebSocketFrames, DataDoesNotDependOnHowTheInputIsCut) {
    const std::string input = "\x02\x85"s + kHello + "\x89\x85" + kHello + "\x80\xfe\x00\x05"s +
                              kHello + "\x88\x80mask" + "\x82\x85" + kHello;
    for (size_t cut = 0; cut <= input.size(); ++cut) {
        FrameReader reader;
        BytesBuilder data;
        reader.read(input.substr(reader.read(input.substr(0, cut), data)), data);
        EXPECT_EQ(data.view(), "HelloHello") << cut;
        EXPECT_EQ(reader.take_ping(), "Hello");
        EXPECT_EQ(reader.end().value().status, Status::Normal);
    }
}

TEST(WebSocketFrames, ABadHeaderEndsTheInput) {
    for (const std::string& input :
         {"\x82\x05"s, "\xc2\x85"s, "\x83\x80"s, "\x80\x80"s, "\x09\x80"s, "\x89\xfe"s,
          "\x02\x80mask\x82\x80"s, "\x82\xff\x80.......mask"s}) {
        FrameReader reader;
        BytesBuilder data;
        EXPECT_EQ(reader.read(input, data), input.size());
        EXPECT_EQ(reader.end().value().status, Status::ProtocolError);
    }
}

TEST(WebSocketFrames, ALengthHasItsShortestForm) {
    EXPECT_EQ(header_of(Opcode::Binary, 125), "\x82\x7d");
    EXPECT_EQ(header_of(Opcode::Binary, 256), "\x82\x7e\x01\x00"s);
    EXPECT_EQ(header_of(Opcode::Binary, 65536), "\x82\x7f\0\0\0\0\0\x01\0\0"s);
}

bool is_foreign(std::string_view origin, std::string_view host, std::string_view trusted = "",
                std::string_view other_header = "User-Agent") {
    const http::Message request{
        .fields = {{"Host", host}, {"Origin", origin}, {other_header, "x"}}};
    return is_from_foreign_page(request, trusted);
}

TEST(WebSocketOrigin, OnlyPagesThatNoStrangerCanServeAreTrusted) {
    for (const char* page : {"https://other.test", "null", "", "http://127.0.0.1.other.test",
                             "http://localhost.other.test", "http://192.0.2.1", "http://[::2]"})
        EXPECT_TRUE(is_foreign(page, "127.0.0.1:1883", "https://shop.test")) << page;
    for (const char* page :
         {"http://localhost:3000", "http://[::1]:80", "http://192.0.2.1:8080", "https://shop.test"})
        EXPECT_FALSE(is_foreign(page, "192.0.2.1:1883", "x, https://Shop.test/")) << page;
    EXPECT_TRUE(is_foreign("http://shop.test", "192.0.2.1", "https://shop.test"));
    EXPECT_FALSE(is_foreign("null", "192.0.2.1", "*"));
}

TEST(WebSocketOrigin, TheNameOfTheServerIsTrustedOnlyOutsideOfBrowsers) {
    EXPECT_TRUE(is_foreign("http://rebound.test:1883", "rebound.test:1883"));
    EXPECT_FALSE(is_foreign("https://broker.test:1883", "broker.test:1883", "", "Upgrade"));
}

}  // namespace
}  // namespace asterias::websocket
