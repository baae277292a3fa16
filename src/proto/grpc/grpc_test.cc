#include <gtest/gtest.h>

#include "proto/grpc/framing.h"
#include "proto/grpc/transport.h"

namespace asterias::grpc {
namespace {

using namespace std::string_literals;

std::string messages(Encoding encoding, std::string_view body, size_t step) {
    MessageReader reader(encoding, 32);
    std::string seen;
    for (size_t at = 0; at < body.size(); at += step) {
        reader.add(body.substr(at, step));
        for (auto next = reader.next(); !next || *next; next = reader.next()) {
            if (!next) return seen + std::to_string(static_cast<int>(next.error().code));
            seen += "[" + (*next)->str() + "]";
        }
    }
    return seen;
}

TEST(Framing, MessagesDoNotDependOnCuts) {
    for (const size_t step : {1u, 3u, 100u}) {
        EXPECT_EQ(messages(Encoding::Protobuf, "\0\0\0\0\2ab\0\0\0\0\0\0\0\0\0\1"s, step),
                  "[ab][]");
        EXPECT_EQ(messages(Encoding::Json, R"( {"a":{"b":"}\"\\"}} {}x)", step),
                  R"([{"a":{"b":"}\"\\"}}][{}]3)");
    }
}

TEST(Framing, LongAndCompressedMessagesAreRefusedBeforeTheyArrive) {
    EXPECT_EQ(messages(Encoding::Protobuf, "\0\xff\xff\xff\xff"s, 1), "8");
    EXPECT_EQ(messages(Encoding::Protobuf, "\1\0\0\0\1"s, 1), "12");
    EXPECT_EQ(messages(Encoding::Json, std::string(40, '{'), 7), "8");
}

TEST(Status, AMessageIsPercentEncoded) {
    EXPECT_EQ(trailers_of({Code::NotFound, "50% \n"}),
              (http::Pairs{{"grpc-status", "5"}, {"grpc-message", "50%25 %0A"}}));
}

std::string events_of(Transport& transport, std::string_view input) {
    transport.receive(Bytes::copy(input));
    std::string seen;
    for (const Event& event : transport.take_events())
        seen += "HDER"[static_cast<int>(event.kind)] + event.head.path + event.data.str() + " ";
    return seen;
}

std::string output_of(Transport& transport) {
    Chain out;
    transport.write(out, SIZE_MAX);
    return out.flatten().str();
}

TEST(Http1, TakesTheNextRequestWhenTheLastIsAnswered) {
    const auto transport = make_http1(100);
    const std::string request = "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}";
    EXPECT_EQ(events_of(*transport, request + request), "H/a D{} E ");
    EXPECT_EQ(transport->receive(Bytes::copy(request)), 0u);
    transport->begin(1, {});
    transport->send(1, Bytes::literal("abc"));
    transport->finish(1, {});
    EXPECT_TRUE(output_of(*transport).ends_with("\r\n\r\n3\r\nabc\r\n0\r\n\r\n"));
    EXPECT_EQ(events_of(*transport, request), "H/a D{} E ");
}

TEST(Http1, AnAnswerBeforeTheEndOfTheBodyClosesTheConnection) {
    const auto transport = make_http1(100);
    EXPECT_EQ(events_of(*transport, "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n{"),
              "H/a ");
    transport->answer(1, 404, {}, {});
    EXPECT_TRUE(output_of(*transport).contains("Connection: close"));
    EXPECT_TRUE(transport->is_over());
}

std::string frame(char type, char flags, char stream, const std::string& payload) {
    return "\0\0"s + static_cast<char>(payload.size()) + type + flags + "\0\0\0"s + stream +
           payload;
}
// SETTINGS gives each stream a window of 4 bytes. HEADERS is POST, http and /.
std::string opening() {
    return "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, "\0\4\0\0\0\4"s) +
           frame(1, 4, 1, "\x83\x86\x84");
}

TEST(Http2, AnAnswerWaitsForTheWindowOfItsStream) {
    const auto transport = make_http2();
    EXPECT_EQ(events_of(*transport, opening() + frame(0, 1, 1, "abc")), "H/ Dabc E ");
    transport->begin(1, {});
    transport->send(1, Bytes::literal("0123456789"));
    transport->finish(1, trailers_of({}));
    EXPECT_TRUE(output_of(*transport).ends_with("0123"));
    EXPECT_EQ(transport->unsent(1), 6u);
    EXPECT_EQ(events_of(*transport, frame(8, 0, 1, "\0\0\1\0"s)), "");
    EXPECT_TRUE(output_of(*transport).contains("456789"));
    EXPECT_EQ(transport->unsent(), 0u);
}

TEST(Http2, AResetFreesWhatWasUnsent) {
    const auto transport = make_http2();
    EXPECT_EQ(events_of(*transport, opening()), "H/ ");
    transport->begin(1, {});
    transport->send(1, Bytes::literal("0123456789"));
    EXPECT_EQ(events_of(*transport, frame(3, 0, 1, "\0\0\0\x08"s)), "R ");
    EXPECT_EQ(transport->unsent(), 0u);
    EXPECT_FALSE(transport->is_over());
}

TEST(Http2, OtherBytesEndTheConnection) {
    EXPECT_EQ(is_http2("P"), std::nullopt);
    EXPECT_EQ(is_http2("PO"), false);
    const auto transport = make_http2();
    EXPECT_EQ(events_of(*transport, "PRI * HTTP/9.9\r\n\r\nSM\r\n\r\n"), "");
    EXPECT_TRUE(transport->is_over());
}

}  // namespace
}  // namespace asterias::grpc
