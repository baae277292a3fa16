#include <gtest/gtest.h>

#include "base/ascii.h"
#include "base/text.h"
#include "proto/trace/context.h"
#include "proto/trace/otlp.h"

namespace asterias::trace {
namespace {

const std::string kParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

std::string carried(std::initializer_list<std::string_view> words, IfOwn own = IfOwn::Keep) {
    resp::Request request;
    for (const std::string_view word : words)
        request.push_back(Bytes::copy(word));
    if (carrier_of(request, own) == Carrier::None) return "unchanged";
    add_context(request, read_context(kParent, R"(a="1)").value());
    std::string text = join_text(request.arguments(), " ", &Bytes::view);
    return text.replace(text.find(kParent), kParent.size(), "P");
}

TEST(TraceContext, AValidParentIsWrittenAsItWasRead) {
    const Context context = read_context(" " + kParent, "a=1 ,, b@c=x y").value();
    EXPECT_EQ(context.traceparent(), kParent);
    EXPECT_EQ(context.state, "a=1,b@c=x y");
    EXPECT_EQ(unpack(context.packed()), context);
}

TEST(TraceContext, ALaterVersionIsReadAsFarAsItIsKnown) {
    EXPECT_EQ(read_context("cc" + kParent.substr(2, 51) + "f1-more")->traceparent(), kParent);
}

TEST(TraceContext, AnInvalidParentIsIgnored) {
    for (const std::string& text :
         {std::string(), kParent + "-", kParent.substr(1), "ff" + kParent.substr(2),
          "01" + kParent.substr(2) + "x", upper_case(kParent),
          "00-" + std::string(32, '0') + kParent.substr(35),
          kParent.substr(0, 36) + std::string(16, '0') + "-01"})
        EXPECT_FALSE(read_context(text)) << text;
}

TEST(TraceContext, AnInvalidStateIsDroppedAndALongOneLosesItsLastEntries) {
    for (const char* state : {"A=1", "a", "a=", "a=b=c", "a=1,=2", "a=\n"})
        EXPECT_EQ(read_context(kParent, state)->state, "") << state;
    const std::string first = "a=" + std::string(256, 'x');
    EXPECT_EQ(read_context(kParent, first + ",b=" + std::string(256, 'y'))->state, first);
}

TEST(TraceContext, StatesAreJoinedButTwoParentsCountAsNone) {
    HeaderReader reader;
    reader.add("TraceState", "a=1");
    reader.add("TRACEPARENT", kParent);
    reader.add("tracestate", "b=2");
    EXPECT_EQ(reader.context()->state, "a=1,b=2");
    reader.add("traceparent", kParent);
    EXPECT_FALSE(reader.context());
}

TEST(TraceCarrier, EachCommandGetsTheContextInItsOwnSyntax) {
    EXPECT_EQ(carried({"queue.put", "q", "HEADERS"}),
              R"(queue.put q HEADERS HEADERS {"traceparent":"P","tracestate":"a=\"1"})");
    EXPECT_EQ(carried({"EXCHANGE.PUBLISH", "x", "k", "b", "headers", R"({"n":1.0} )", "TTL", "5"}),
              R"(EXCHANGE.PUBLISH x k b HEADERS {"n":1.0,"traceparent":"P","tracestate":"a=\"1"})"
              " TTL 5");
    EXPECT_EQ(carried({"TOPIC.APPEND", "t", "", "TOMBSTONE", "KEY", "traceparent"}),
              R"(TOPIC.APPEND t  TOMBSTONE KEY traceparent HEADER traceparent P )"
              R"(HEADER tracestate a="1)");
    EXPECT_EQ(carried({"FLOW.START", "f", "{}"}),
              R"(FLOW.START f {} traceparent P tracestate a="1)");
}

TEST(TraceCarrier, OnlyACallMayLoseItsOwnContext) {
    const std::initializer_list<std::string_view> call = {
        "SERVICE.CALL", "s", "GET", "/", "HEADER", "TraceParent", "old", "ONCE"};
    EXPECT_EQ(carried(call), "unchanged");
    EXPECT_EQ(carried(call, IfOwn::Replace),
              R"(SERVICE.CALL s GET / ONCE HEADER traceparent P HEADER tracestate a="1)");
    EXPECT_EQ(carried({"TOPIC.APPEND", "t", "v", "HEADER", "traceparent", "x"}, IfOwn::Replace),
              "unchanged");
    EXPECT_EQ(carried({"QUEUE.PUT", "q", "b", "HEADERS", R"({"traceparent":1})"}), "unchanged");
    EXPECT_EQ(carried({"QUEUE.PUT", "q", "b", "PROPERTIES", "{}"}), "unchanged");
    EXPECT_EQ(carried({"FLOW.START", "f", "{}", "TRACEPARENT", "x"}), "unchanged");
    const std::string head(size_t{59} * 1024, 'x'), body(size_t{1023} * 1024, 'x');
    EXPECT_EQ(carried({"SERVICE.CALL", "s", "GET", "/", "HEADER", "a", head}), "unchanged");
    EXPECT_EQ(carried({"FLOW.CALL", "s", "PUT", "/", "BODY", body}), "unchanged");
    EXPECT_NE(carried({"SERVICE.CALL", "s", "PUT", "/", "BODY", body}), "unchanged");
}

TEST(TraceCarrier, AMalformedCommandKeepsItsError) {
    EXPECT_EQ(carried({"QUEUE.PUT", "q"}), "unchanged");
    EXPECT_EQ(carried({"QUEUE.PUT", "q", "b", "TTL"}), "unchanged");
    EXPECT_EQ(carried({"QUEUE.PUT", "q", "b", "HEADERS", "[]"}), "unchanged");
    EXPECT_EQ(carried({"SET", "k", "v"}), "unchanged");
}

TEST(Otlp, APartialSuccessNamesTheRejectedSpans) {
    EXPECT_EQ(rejected_spans(from_hex("0a06120178"
                                      "08ac02")
                                 .value()),
              300U);
    for (const char* other : {"", "0a00", "0a03120178", "0a0508", "7b7d"})
        EXPECT_EQ(rejected_spans(from_hex(other).value()), 0U) << other;
}

TEST(Otlp, AnEndpointIsAPlainUrl) {
    const auto shown = [](std::string_view url) {
        const auto read = read_endpoint(url);
        return read ? read->host + " " + std::to_string(read->port) + " " + read->target : "wrong";
    };
    EXPECT_EQ(shown("http://localhost:4318"), "localhost 4318 /v1/traces");
    EXPECT_EQ(shown("https://[::1]/otlp/v1/traces"), "::1 443 /otlp/v1/traces");
    for (const char* url : {"localhost:4318", "http://", "http://u:p@h", "http://h:70000",
                            "http://h/a b", "http://h/?key=1", "http://[::1", "http://[::1]x"})
        EXPECT_EQ(shown(url), "wrong") << url;
}

TEST(Otlp, HeadersCannotBreakTheRequest) {
    EXPECT_EQ(read_headers("a=b%20c==, d=e").value(), (http::Pairs{{"a", "b c=="}, {"d", "e"}}));
    for (const char* list : {"a", "a=%0d%0a", "a b=c", "Content-Length=1", "a=%"})
        EXPECT_FALSE(read_headers(list)) << list;
}

}  // namespace
}  // namespace asterias::trace
