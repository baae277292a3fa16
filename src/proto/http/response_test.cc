#include "proto/http/response.h"

#include <gtest/gtest.h>

namespace asterias::http::response_test {

const std::string kOk = "HTTP/1.1 200 OK\r\nReplay-Nonce: n\r\n";

Response read_bytewise(std::string_view text, bool is_for_head = false, Errc end = Errc::Closed) {
    ResponseReader reader({.total_bytes = 200}, is_for_head);
    for (size_t at = 0, size = 1; size <= text.size(); ++size)
        at += reader.read(text.substr(at, size - at));
    reader.end({end, "ended"});
    return reader.take();
}

TEST(HttpResponse, IsReadInEachFraming) {
    for (const std::string_view rest :
         {"Content-Length: 2\r\n\r\n{}", "\r\n{}",
          "Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n"}) {
        const Response response =
            read_bytewise("HTTP/1.1 103 Hint\r\n\r\n" + kOk + std::string(rest));
        EXPECT_FALSE(response.failure) << rest;
        EXPECT_EQ(response.body.view(), "{}") << rest;
        EXPECT_EQ(response.keep_alive, rest != "\r\n{}") << rest;
    }
    const Response to_head = read_bytewise(kOk + "Content-Length: 2\r\n\r\n", true);
    EXPECT_FALSE(to_head.failure);
    EXPECT_EQ(to_head.header("replay-nonce"), "n");
}

TEST(HttpResponse, AFailedBodyKeepsItsStatus) {
    const auto expect_failure = [](const Response& response, Errc code) {
        EXPECT_EQ(response.failure.value().code, code);
        EXPECT_EQ(response.status, 200);
        EXPECT_FALSE(response.keep_alive);
    };
    expect_failure(read_bytewise(kOk + "Content-Length: 2\r\n\r\n{"), Errc::Closed);
    expect_failure(read_bytewise(kOk + "\r\n{", false, Errc::Timeout), Errc::Timeout);
    expect_failure(read_bytewise(kOk + "\r\n" + std::string(200, 'x')), Errc::Limit);
    expect_failure(read_bytewise(kOk + "Transfer-Encoding: chunked\r\n\r\nx\r\n"), Errc::Corrupt);
    EXPECT_EQ(read_bytewise("-ERR\r\n").status, 0);
}

TEST(HttpResponse, LaterBytesAreNotConsumed) {
    const std::string whole = "HTTP/1.1 204 No Content\r\n\r\n";
    ResponseReader reader({.total_bytes = whole.size()}, false);
    EXPECT_EQ(reader.read(whole + "more"), whole.size());
    EXPECT_TRUE(reader.has_ended());
    EXPECT_FALSE(reader.take().failure);
}

}  // namespace asterias::http::response_test
