// The signatures in here are the worked examples of Amazon's reference.
#include <gtest/gtest.h>

#include "base/ascii.h"
#include "proto/s3/dates.h"
#include "proto/s3/test_requests.h"
#include "proto/s3/versions.h"
#include "proto/s3/xml.h"

namespace asterias::s3 {
namespace {

constexpr std::string_view kSecret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
constexpr int64_t kExampleSecond = 1'369'353'600;

Checked<Request> parsed(const std::string& line, const std::string& fields = "Host: a\r\n") {
    size_t at = 0;
    return request_in(line + " HTTP/1.1\r\n" + fields + "\r\n", at);
}

template <typename T>
std::string_view code_of(const Checked<T>& outcome) {
    return outcome ? "" : outcome.error().code;
}

Checked<std::optional<SignatureChain>> verified(const Checked<Request>& request) {
    return verify(request.value(), claim_of(request.value()).value().value(), kSecret);
}

std::string replaced(std::string text, std::string_view from, std::string_view to) {
    return text.replace(text.find(from), from.size(), to);
}

TEST(S3Digest, HasTheCheckValuesOfTheCatalogue) {
    const auto of = [](Algorithm a) { return to_hex(digest_of(a, "123456789")); };
    EXPECT_EQ(of(Algorithm::Crc32), "cbf43926");
    EXPECT_EQ(of(Algorithm::Crc32c), "e3069283");
    EXPECT_EQ(of(Algorithm::Crc64Nvme), "ae8b14860a799888");
    EXPECT_EQ(of(Algorithm::Md5), "25f9e794323b453885f5181f1b624d0b");
}

// The values are those of Python's module hmac.
TEST(S3Digest, AnHmacTakesKeysOfAnyLength) {
    const auto of = [](Algorithm a, size_t key_bytes) {
        return to_hex(hmac(a, std::string(key_bytes, 'k'), "text")).substr(0, 16);
    };
    EXPECT_EQ(of(Algorithm::Sha256, 0), "0611b704abab473f");
    EXPECT_EQ(of(Algorithm::Sha256, 64), "0414bb1d8c0c4556");
    EXPECT_EQ(of(Algorithm::Sha256, 65), "5b69580123e3d7e7");
    EXPECT_EQ(of(Algorithm::Sha1, 64), "79ff55fa698f97a7");
    EXPECT_EQ(of(Algorithm::Sha1, 65), "23cdc442dba98c88");
}

TEST(S3Digest, JoinsTheCrcsOfPartsAtEveryCut) {
    std::string text;
    for (int i = 0; i < 100; ++i)
        text += std::to_string(i * i);
    for (const Algorithm a : {Algorithm::Crc32, Algorithm::Crc32c, Algorithm::Crc64Nvme})
        for (size_t cut = 0; cut <= text.size(); ++cut)
            ASSERT_EQ(joined_crc(a, digest_of(a, text.substr(0, cut)),
                                 digest_of(a, text.substr(cut)), text.size() - cut),
                      digest_of(a, text));
}

TEST(S3Dates, AreReadAndWritten) {
    EXPECT_EQ(parse_compact_date("20130524T000000Z"), kExampleSecond);
    EXPECT_EQ(parse_compact_date("20130231T000000Z"), std::nullopt);
    for (int64_t second = 0; second < 40'000'000; second += 2'000'003)
        EXPECT_EQ(parse_http_date(http::date_of(second)), second);
    EXPECT_EQ(parse_http_date("Sun, 6 Nov 1994 08:49:37 +0000"), 784'111'777);
    for (const char* text : {"", "GMT", "Sun, 06 Nov 1994 08:49:37",
                             "Sun, 06 NOV 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT"})
        EXPECT_EQ(parse_http_date(text), std::nullopt) << text;
    for (const char* text : {"2013-05-24T00:00:00Z", "2013-05-24T00:00:00.999999999Z",
                             "2013-05-24T01:30:00+01:30", "2013-05-23T22:00:00.0-02:00"})
        EXPECT_EQ(parse_iso_date(text), kExampleSecond) << text;
    for (const char* text : {"2013-05-24 00:00:00Z", "2013-05-24T00:00:00", "2013-05-24", "",
                             "2013-05-24T00:00:00.5", "2013-05-24T00:00:00+1:000"})
        EXPECT_EQ(parse_iso_date(text), std::nullopt) << text;
    EXPECT_EQ(iso_date_of(784'111'777), "1994-11-06T08:49:37.000Z");
}

TEST(S3Signature, PresignsTheExampleOfAmazon) {
    const std::string query = presigned_query({.host = "examplebucket.s3.amazonaws.com",
                                               .path = "/test.txt",
                                               .key_id = "AKIAIOSFODNN7EXAMPLE",
                                               .secret = kSecret,
                                               .second = 1'369'353'600,
                                               .life = 86'400});
    EXPECT_TRUE(query.ends_with(
        "&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404"))
        << query;
}

TEST(S3Signature, APresignedUrlHoldsForItsRequestAndTimeOnly) {
    const std::string line =
        "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE"
        "%2F20130524%2Fus-east-1%2Fs3%2Faws4_request&X-Amz-Date=20130524T000000Z"
        "&X-Amz-Expires=86400&X-Amz-SignedHeaders=host&X-Amz-Signature="
        "aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404";
    const std::string host = "Host: examplebucket.s3.amazonaws.com\r\n";
    EXPECT_EQ(code_of(verified(parsed(line, host))), "");
    for (const std::string& other : {replaced(line, "GET", "PUT"), replaced(line, "test", "best"),
                                     replaced(line, "86400", "86401"), line + "&acl"})
        EXPECT_EQ(code_of(verified(parsed(other, host))), "SignatureDoesNotMatch") << other;
    EXPECT_EQ(code_of(verified(parsed(line, host + "x-amz-copy-source: a/b\r\n"))), "AccessDenied");
    const Claim claim = claim_of(parsed(line, host).value()).value().value();
    EXPECT_EQ(code_of(check_time(claim, kExampleSecond + 86'400)), "");
    EXPECT_EQ(code_of(check_time(claim, kExampleSecond + 86'401)), "AccessDenied");
    EXPECT_EQ(code_of(check_time(claim, kExampleSecond - 901)), "RequestTimeTooSkewed");
}

TEST(S3Signature, AClaimThatCannotBeReadHasTheCodeOfS3) {
    const auto code = [](const std::string& fields) {
        return code_of(claim_of(parsed("GET /b", "Host: a\r\n" + fields + "\r\n").value()));
    };
    EXPECT_EQ(code("Authorization:"), "");
    EXPECT_EQ(code("Authorization: AWS key"), "InvalidArgument");
    EXPECT_EQ(code("Authorization: Basic YTpi"), "InvalidArgument");
    for (const std::string date : {"", "soon", "Sat, 01 Jan 1955 00:00:00 GMT"})
        EXPECT_EQ(code("Authorization: AWS key:x\r\nx-amz-date: " + date), "AccessDenied") << date;
    const auto lifeless = parsed("GET /b/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Expires=0");
    EXPECT_EQ(code_of(claim_of(lifeless.value())), "AccessDenied");
    const auto negative = parsed("GET /b/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Expires=-1");
    EXPECT_EQ(code_of(claim_of(negative.value())), "AuthorizationQueryParametersError");
}

TEST(S3Payload, OnlyABodyWithADecodedLengthMustDeclareItsFraming) {
    const std::string fields = "Host: a\r\nContent-Length: 2\r\nContent-Encoding: aws-chunked\r\n";
    EXPECT_EQ(content_of(parsed("PUT /b/k", fields).value(), "ab", 1), "ab");
    const auto framed = parsed("PUT /b/k", fields + "x-amz-decoded-content-length: 0\r\n");
    EXPECT_EQ(content_of(framed.value(), "ab", 1), "!InvalidArgument");
}

TEST(S3Signature, CoversEachChunkAndTheTrailer) {
    const auto request = parsed(
        "PUT /examplebucket/chunkObject.txt",
        "Host: s3.amazonaws.com\r\nContent-Encoding: aws-chunked\r\nContent-Length: 66946\r\n"
        "x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER\r\n"
        "x-amz-date: 20130524T000000Z\r\nx-amz-decoded-content-length: 66560\r\n"
        "x-amz-storage-class: REDUCED_REDUNDANCY\r\nx-amz-trailer: x-amz-checksum-crc32c\r\n"
        "Authorization: AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/"
        "aws4_request,SignedHeaders=content-encoding;host;x-amz-content-sha256;x-amz-date;"
        "x-amz-decoded-content-length;x-amz-storage-class;x-amz-trailer,Signature="
        "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e\r\n");
    const auto chain = verified(request);
    ASSERT_EQ(code_of(chain), "");
    const auto chunk = [](const std::string& size, const std::string& signature) {
        return size + ";chunk-signature=" + signature + "\r\n";
    };
    const std::string body =
        chunk("10000", "b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2") +
        std::string(65'536, 'a') + "\r\n" +
        chunk("400", "1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7") +
        std::string(1024, 'a') + "\r\n" +
        chunk("0", "2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992") +
        "x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:"
        "d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n";
    for (const size_t step : {1, 7, 100'000}) {
        const auto read = [&](const std::string& text) {
            return content_of(request.value(), text, step, chain.value());
        };
        EXPECT_EQ(read(body), std::string(66'560, 'a'));
        EXPECT_EQ(read(replaced(body, "aaaa", "aaab")), "!SignatureDoesNotMatch");
        EXPECT_EQ(read(replaced(body, "2ca2", "2ca3")), "!SignatureDoesNotMatch");
        EXPECT_EQ(read(replaced(body, "sOO8", "sOO9")), "!SignatureDoesNotMatch");
        EXPECT_EQ(read(body.substr(0, body.find("x-amz-trailer"))), "!MalformedTrailerError");
        EXPECT_EQ(read(body.substr(0, body.find("400;"))), "!IncompleteBody");
    }
}

TEST(S3Payload, RefusesChunksThatDifferFromWhatWasStated) {
    const Request request =
        parsed("PUT /b/k",
               "Host: a\r\nx-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\r\n"
               "x-amz-trailer: x-amz-checksum-crc32\r\nx-amz-decoded-content-length: 9\r\n")
            .value();
    const std::string body =
        "4\r\n1234\r\n5\r\n56789\r\n0\r\nx-amz-checksum-crc32:y/Q5Jg==\r\n\r\n";
    const std::pair<std::string, const char*> cases[] = {
        {body, "123456789"},
        {replaced(body, "==\r\n", "==\n\r\n"), "123456789"},
        {replaced(body, "1234", "1235"), "!BadDigest"},
        {replaced(body, "4\r\n1234", "5\r\n01234"), "!IncompleteBody"},
        {replaced(body, "4\r\n1234\r\n", ""), "!IncompleteBody"},
        {replaced(body, "4\r", "3\r"), "!InvalidRequest"},
        {replaced(body, "crc32", "sha1"), "!InvalidRequest"},
        {body + "1\r\na\r\n", "!InvalidRequest"},
        {std::string(1000, '0'), "!InvalidRequest"}};
    for (const auto& [text, wanted] : cases)
        for (const size_t step : {1, 1000})
            EXPECT_EQ(content_of(request, text, step), wanted) << text;
}

TEST(S3Request, NeverTakesAnUnknownSubresourceForTheObject) {
    for (const char* line :
         {"DELETE /b/k?acl", "PUT /b/k?partNumber=1", "DELETE /b/k?retention", "PUT /b?location",
          "DELETE /b?versioning", "PUT /b/k?versionId=7", "POST /b", "PATCH /b/k"})
        EXPECT_EQ(code_of(operation_of(parsed(line).value())), "NotImplemented") << line;
    EXPECT_EQ(operation_of(parsed("PUT /b/k?x-id=PutObject").value()).value(),
              Operation::PutObject);
}

TEST(S3Request, KeepsPathsAsTheyAre) {
    EXPECT_EQ(parsed("GET /b//a/../c+%2B%20/").value().name.key, "/a/../c++ /");
    for (const char* line : {"GET /b/%", "GET /b/%ff", "GET /b/%00", "GET //k"})
        EXPECT_EQ(code_of(parsed(line)), "InvalidURI") << line;
}

TEST(S3Request, RangesAreCutToTheObjectOrIgnored) {
    EXPECT_EQ(range_in("bytes=2-4", 10).value(), (Range{2, 3}));
    EXPECT_EQ(range_in("bytes=2-18446744073709551615", 10).value(), (Range{2, 8}));
    EXPECT_EQ(range_in("bytes=-30", 10).value(), (Range{0, 10}));
    EXPECT_EQ(range_in("bytes=9-", 10).value(), (Range{9, 1}));
    for (const char* header : {"bytes=4-2", "bytes=1-2,4-5", "items=1-2", "bytes=-", "bytes=1"})
        EXPECT_EQ(range_in(header, 10).value(), std::nullopt) << header;
    for (const char* header : {"bytes=10-", "bytes=-0"})
        EXPECT_EQ(code_of(range_in(header, 10)), "InvalidRange") << header;
}

TEST(S3Tags, AreSortedAndChecked) {
    const http::Pairs tags{{"a b", "\xC3\xA9=+"}, {"z", ""}};
    EXPECT_EQ(tags_in_query("z&a+b=%C3%A9%3D%2B", 2).value(), tags);
    EXPECT_EQ(tags_in_query(query_of(tags), 2).value(), tags);
    const std::string wrong[] = {"a&b&c",
                                 "a=1&a=2",
                                 "=1",
                                 "aws:a",
                                 "a=%0A",
                                 "a=%FF",
                                 "a=%3C",
                                 std::string(129, 'k'),
                                 "a=" + std::string(257, 'v')};
    for (const std::string& text : wrong)
        EXPECT_EQ(code_of(tags_in_query(text, 2)), "InvalidTag") << text;
}

TEST(S3Retention, KeepsMillisecondsAndLiesInTheFuture) {
    const auto until = [](const std::string& date, int64_t now_ms) {
        return read_retention("<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>" + date +
                                  "</RetainUntilDate></Retention>",
                              now_ms);
    };
    EXPECT_EQ(exact_date_of(until("2140-01-01T01:00:00.025999+01:00", 0).value().until_ms),
              "2140-01-01T00:00:00.025Z");
    EXPECT_EQ(code_of(until("1970-01-01T00:00:01Z", 1000)), "InvalidArgument");
    EXPECT_EQ(code_of(until("", 0)), "MalformedXML");
}

TEST(S3Xml, KeysStayWhole) {
    for (const std::string key : {" ", "a\r\n\t<&>\"]]>", "\xC3\xA9&#0;", "\x01"}) {
        const std::string text = Document("Delete").open("Object").text("Key", key).finish();
        EXPECT_EQ(read_deletion(text).value().objects.at(0).key, key) << text;
    }
    const auto with = [](const std::string& key) {
        return read_deletion("<Delete><Object><Key>" + key + "</Key></Object></Delete>");
    };
    EXPECT_EQ(with("a<!-- -->b<![CDATA[<c>]]>").value().objects[0].key, "ab<c>");
    for (const char* key : {"a&#0;b", "a&#x00;b", "a&#4294967296;b", ""})
        EXPECT_EQ(code_of(with(key)), "MalformedXML") << key;
}

}  // namespace
}  // namespace asterias::s3
