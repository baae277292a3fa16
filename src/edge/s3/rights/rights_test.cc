// Tests that the door obeys settings that were changed behind its back, and what that costs.
#include <gtest/gtest.h>

#include "edge/s3/door.h"
#include "edge/shared/door_test_bench.h"
#include "facet/file/file_test_bench.h"
#include "facet/file/settings.h"

namespace asterias::edge_s3::rights_test {
namespace {

using edge::is_http;
using Kind = file::Document::Kind;

constexpr const char* kFrequent[] = {"PUT /b/new", "GET /b/k", "HEAD /b/k", "GET /b",
                                     "DELETE /b/new"};

std::string policy_with(const std::string& effect) {
    return R"({"Statement": {"Effect": ")" + effect +
           R"(", "Principal": "*", "Action": "s3:*", "Resource": "*"}})";
}

struct S3RightsTest : edge::DoorBench {
    S3RightsTest() {
        files.ask(file::MakeBucket{"b"}).value();
        files.ask(file::Commit{.path = {"b", "k"}, .content = Bytes::copy("v")}).value();
        store.script = [this](const kv::Command& command) { return files.run(command); };
    }
    void begin() { open(make_door, edge_web::Options{.names = "s"}); }
    // Unsigned requests then have no user.
    void begin_closed() {
        add_user("default", {.serial = 1});
        begin();
    }
    // Changes a setting as another node would.
    void set(Kind kind, std::string text) {
        files.ask(file::SetDocument{"b", {kind, std::move(text)}}).value();
    }
    int status_of(const std::string& line, const std::string& headers = "Host: s") {
        const std::string rest =
            line.starts_with("PUT") ? "\r\nContent-Length: 2\r\n\r\nab" : "\r\n\r\n";
        return std::stoi(response_to(line + " HTTP/1.1\r\n" + headers + rest).substr(9, 3));
    }
    size_t calls_of(const std::string& line) {
        const size_t before = store.asked.size();
        status_of(line);
        return store.asked.size() - before;
    }

    file::Bench files;
};

TEST_F(S3RightsTest, AFrequentRequestCostsOneCall) {
    begin();
    for (const char* line : kFrequent)
        EXPECT_EQ(calls_of(line), 1u) << line;
    set(Kind::Policy, policy_with("Allow"));
    status_of("GET /b/k");
    for (const char* line : kFrequent)
        EXPECT_EQ(calls_of(line), 1u) << line;
}

TEST_F(S3RightsTest, TheFirstRequestAfterAChangeObeysIt) {
    begin();
    for (const char* line : kFrequent) {
        set(Kind::Policy, policy_with("Deny"));
        EXPECT_EQ(status_of(line), 403) << line;
        set(Kind::Policy, "");
        EXPECT_EQ(status_of(line) / 100, 2) << line;
    }
}

TEST_F(S3RightsTest, AWriteThatRunsAgainKeepsItsBody) {
    begin();
    set(Kind::Policy, policy_with("Allow"));
    EXPECT_EQ(status_of("PUT /b/k"), 200);
    EXPECT_EQ(files.content_of(files.ask(file::Stat{{"b", "k"}}).value().manifest), "ab");
}

TEST_F(S3RightsTest, ANewBucketDoesNotInheritThePolicyOfItsName) {
    begin_closed();
    set(Kind::Policy, policy_with("Allow"));
    EXPECT_EQ(status_of("DELETE /b/k"), 204);
    files.ask(file::RemoveBucket{"b"}).value();
    EXPECT_EQ(status_of("PUT /b/k"), 404);
    files.ask(file::MakeBucket{"b"}).value();
    EXPECT_EQ(status_of("PUT /b/k"), 403);
}

TEST_F(S3RightsTest, AnAllowGivesNoRightToThePolicyOrToOtherBuckets) {
    begin_closed();
    files.ask(file::MakeBucket{"other"}).value();
    files.ask(file::Commit{.path = {"other", "k"}}).value();
    set(Kind::Policy, policy_with("Allow"));
    EXPECT_EQ(status_of("DELETE /b?policy"), 403);
    EXPECT_EQ(status_of("GET /"), 403);
    EXPECT_EQ(status_of("PUT /b/copy", "Host: s\r\nx-amz-copy-source: other/k"), 403);
}

TEST_F(S3RightsTest, AForeignPageGetsOnlyWhatIsPublic) {
    begin_closed();
    set(Kind::Policy, policy_with("Allow"));
    EXPECT_EQ(status_of("GET /b/k", "Host: rebound"), 200);
    EXPECT_EQ(status_of("GET /absent/k", "Host: rebound"), 403);
    set(Kind::PublicAccess, "on: RestrictPublicBuckets");
    EXPECT_EQ(status_of("GET /b/k"), 403);
}

TEST_F(S3RightsTest, ADenyCoversVersionsAndTheUserDefault) {
    begin();
    set(Kind::Policy, R"({"Statement": {"Effect": "Deny", "Principal": {"AWS": "default"},
        "Action": ["s3:GetObject", "s3:DeleteObject", "s3:ListBucket"], "Resource": "*"}})");
    for (const char* line :
         {"GET /b/k", "GET /b/k?versionId=null", "DELETE /b/k?versionId=null", "GET /b?versions"})
        EXPECT_EQ(status_of(line), 403) << line;
    EXPECT_EQ(status_of("PUT /b/k"), 200);
}

TEST_F(S3RightsTest, OnlyTheNameOfAnotherUserIsAnUnexpectedOwner) {
    begin();
    const std::string expecting = "Host: s\r\nx-amz-expected-bucket-owner: ";
    EXPECT_EQ(status_of("GET /b/k", expecting + "bob"), 200);
    set(Kind::Acl, "ann f=ann");
    EXPECT_EQ(status_of("GET /b/k", expecting + "bob"), 403);
    EXPECT_EQ(status_of("GET /b/k", expecting + "ann"), 200);
    EXPECT_EQ(status_of("GET /b/k", expecting + "123456789012"), 200);
}

TEST_F(S3RightsTest, AnAdministratorCanAlwaysRepairAPolicy) {
    begin();
    for (const std::string& text : {policy_with("Deny"), std::string("unreadable")}) {
        set(Kind::Policy, text);
        EXPECT_TRUE(is_http(response_to("GET /b?acl HTTP/1.1\r\nHost: s\r\n\r\n"), 403, "denies"));
        EXPECT_EQ(status_of("GET /b?policy"), 200);
        EXPECT_EQ(status_of("DELETE /b?policy"), 204);
        EXPECT_EQ(status_of("GET /b/k"), 200);
    }
}

}  // namespace
}  // namespace asterias::edge_s3::rights_test
