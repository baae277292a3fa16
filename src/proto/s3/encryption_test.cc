#include "proto/s3/encryption.h"

#include <gtest/gtest.h>

#include "proto/s3/payload.h"
#include "wire/json/json.h"

namespace asterias::s3::encryption_test {
namespace {

Request with(http::Pairs fields) { return {.fields = std::move(fields)}; }

template <typename T>
std::string_view code_of(const Checked<T>& result) {
    return result ? "" : result.error().code;
}

TEST(S3Encryption, TheKeyOfAClientNeedsAllThreeHeadersAndIsNeverQuoted) {
    const std::string key(32, 'k'), text = json::to_base64(key), start(kCustomerPrefix);
    const http::Pairs right{{start + "algorithm", "AES256"},
                            {start + "key", text},
                            {start + "key-md5", json::to_base64(digest_of(Algorithm::Md5, key))}};
    EXPECT_EQ(customer_key_in(with(right), kCustomerPrefix).value(), key);
    EXPECT_EQ(customer_key_in(with(right), kSourceCustomerPrefix).value(), "");
    for (size_t i = 0; i < right.size(); ++i)
        for (const std::string& value : {std::string(), "AAAA" + text}) {
            http::Pairs wrong = right;
            wrong[i].second = value;
            const auto refused = customer_key_in(with(wrong), kCustomerPrefix);
            ASSERT_FALSE(refused) << i;
            EXPECT_EQ(refused.error().status, 400);
            EXPECT_FALSE(refused.error().message.contains(text));
        }
}

TEST(S3Encryption, OnlyAes256AloneAsksForTheMasterKey) {
    const std::string header = kSseHeader;
    EXPECT_FALSE(asks_for_master_key(with({})).value());
    EXPECT_TRUE(asks_for_master_key(with({{header, "AES256"}})).value());
    EXPECT_EQ(code_of(asks_for_master_key(with({{header, "aws:kms"}}))), "NotImplemented");
    for (const http::Pairs& fields : std::vector<http::Pairs>{
             {{header, "aes:kms"}},
             {{header + "-aws-kms-key-id", "id"}},
             {{header, "AES256"}, {header + "-aws-kms-key-id", "id"}},
             {{header, "aws:kms"}, {header + "-customer-algorithm", "AES256"}}})
        EXPECT_EQ(code_of(asks_for_master_key(with(fields))), "InvalidArgument");
}

TEST(S3Encryption, TheRuleOfABucketIsAes256OrIsRefused) {
    const auto read = [](const std::string& algorithm, const std::string& more = "") {
        return read_encryption_rule(
            "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
            "<SSEAlgorithm>" +
            algorithm + "</SSEAlgorithm></ApplyServerSideEncryptionByDefault>" + more +
            "</Rule></ServerSideEncryptionConfiguration>");
    };
    EXPECT_FALSE(read("AES256").value().has_bucket_key);
    EXPECT_TRUE(read("AES256", "<BucketKeyEnabled>true</BucketKeyEnabled>").value().has_bucket_key);
    EXPECT_EQ(code_of(read("aws:kms")), "NotImplemented");
    EXPECT_EQ(code_of(read("AES256",
                           "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType>"
                           "</BlockedEncryptionTypes>")),
              "NotImplemented");
    EXPECT_EQ(code_of(read("")), "MalformedXML");
    EXPECT_EQ(code_of(read("AES256", "</Rule><Rule>")), "MalformedXML");
}

}  // namespace
}  // namespace asterias::s3::encryption_test
