#include <filesystem>

#include <gtest/gtest.h>

#include "tool/store/rclone.h"
#include "tool/store/stream_store.h"
#include "tool/store/threaded_store.h"

namespace asterias::app {
namespace {

struct SealedFiles : testing::Test {
    Result<Bytes> ticket_for(const std::string& passphrase) const {
        return make_ticket(root, passphrase, seconds(10));
    }
    std::unique_ptr<SealedStore> open(const std::string& passphrase = "") const {
        const Ticket ticket = decode_ticket(ticket_for(passphrase).value()).value();
        return std::make_unique<SealedStore>(SealedStore::SealedStoreParts{
            store_of(ticket, seconds(10)), ticket.target, ticket.header,
            archive::Seal::with_secret(ticket.header, ticket.secret).value()});
    }

    const std::unique_ptr<Scratch> scratch = Scratch::make().value();
    const std::string root = scratch->path() + "backups/";
    const Bytes text = Bytes::literal("a secret");
};

TEST_F(SealedFiles, AreEncryptedAndTiedToTheirNames) {
    const auto store = open("sesame");
    ASSERT_TRUE(store->put("stream/a/b/1", text) && store->put("stream/a/b/2", {}));
    EXPECT_EQ(store->get("stream/a/b/1").value(), text);
    EXPECT_EQ(store->get("stream/a/b/2").value(), Bytes());
    EXPECT_FALSE(
        directory_store(root, false)->get("stream/a/b/1").value().view().contains("secret"));
    std::filesystem::rename(root + "stream/a/b/1", root + "stream/a/b/2");
    EXPECT_EQ(store->get("stream/a/b/1").error().code, Errc::NotFound);
    EXPECT_EQ(store->get("stream/a/b/2").error().code, Errc::Corrupt);
    EXPECT_EQ(store->get("stream/../../errors").error().code, Errc::Corrupt);
    EXPECT_EQ(ticket_for("").error().code, Errc::Conflict);
}

TEST_F(SealedFiles, CanBeRemovedTwiceAndLeaveNoEmptyFolder) {
    const auto store = open();
    ASSERT_TRUE(store->put("stream/a/b/c/1", text));
    EXPECT_EQ(store->list("stream/a").value().size(), 1u);
    EXPECT_TRUE(store->remove({"stream/a/b/c/1"}) && store->remove({"stream/a/b/c/1"}));
    EXPECT_TRUE(store->list("stream/a").value().empty());
    EXPECT_FALSE(std::filesystem::exists(root + "stream/a/b"));
}

TEST_F(SealedFiles, ADirectoryThatIsNotMountedTakesNoFileAndHidesNone) {
    const auto store = open();
    ASSERT_TRUE(store->put("stream/a/1", text));
    std::filesystem::rename(root, scratch->path() + "away");
    EXPECT_EQ(store->put("stream/a/2", text).error().code, Errc::Io);
    EXPECT_EQ(store->get("stream/a/1").error().code, Errc::Io);
    EXPECT_EQ(store->list("stream").error().code, Errc::Io);
    EXPECT_FALSE(std::filesystem::exists(root));
}

TEST_F(SealedFiles, AStoreWithBackupsGetsNoNewHeader) {
    ASSERT_TRUE(open()->put("stream/a/1", text));
    std::filesystem::remove(root + kStoreHeader);
    EXPECT_EQ(ticket_for("").error().code, Errc::Corrupt);
    EXPECT_FALSE(std::filesystem::exists(root + kStoreHeader));
}

TEST(Rclone, ShowsNoSignatureOfAUrl) {
    EXPECT_EQ(without_queries(R"(Head "https://a/b?sig=x": why? http://c and http://d?sig=y)"),
              R"(Head "https://a/b": why? http://c and http://d)");
}

TEST(Ticket, NamesNoProgramAndHasNoSecretInItsTarget) {
    const auto is_taken = [](const char* target, Ticket::Settings remote) {
        return decode_ticket(encode(Ticket{target, {}, {}, std::move(remote)})).has_value();
    };
    EXPECT_TRUE(is_taken("rclone:far:bucket", {{"type", "s3"}, {"region", "eu"}}));
    EXPECT_FALSE(is_taken("rclone:far,secret_access_key=x:bucket", {{"type", "s3"}}));
    EXPECT_FALSE(is_taken("rclone::s3:bucket", {{"type", "s3"}}));
    EXPECT_FALSE(is_taken("rclone:far:bucket", {}));
    EXPECT_FALSE(is_taken("rclone:far:", {{"type", "alias"}, {"remote", "other:"}}));
    EXPECT_FALSE(is_taken("rclone:far:", {{"type", "s3"}, {"TYPE", "alias"}}));
    EXPECT_FALSE(is_taken("rclone:far:", {{"type", "sftp"}, {"ssh", "ssh -v"}}));
    EXPECT_FALSE(is_taken("rclone:far:", {{"type", "webdav"}, {"bearer_token_command", "token"}}));
    EXPECT_FALSE(is_taken("backups", {}));
}

}  // namespace
}  // namespace asterias::app
