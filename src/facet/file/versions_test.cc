#include "facet/file/versions.h"

#include <gtest/gtest.h>

#include "facet/file/envelope.h"
#include "facet/file/events/calls.h"
#include "facet/file/file_test_bench.h"
#include "facet/file/growth.h"

namespace asterias::file::versions_test {
namespace {

using Texts = std::vector<std::string>;
using enum RetentionMode;

class Versioned : public testing::Test, public Bench {
protected:
    Versioned() { ask(MakeBucket{"b"}).value(); }

    kv::Store& files() { return stores[kv::Facet::Files]; }
    void enable(bool is_enabled = true) { ask(SetVersioning{"b", is_enabled}).value(); }
    void lock_bucket(DefaultRetention retention = {}) {
        enable();
        ask(SetObjectLock{"b", retention}).value();
    }
    VersionId put(const std::string& key, const std::string& content, Attributes attributes = {}) {
        const Commit commit{.path = {"b", key},
                            .etag = content,
                            .extent = write(content),
                            .attributes = std::move(attributes)};
        return ask(commit).value().version_id;
    }
    std::string get(const std::string& key, VersionId id = kLatest) {
        return content_of(ask(Stat{{"b", key}, id}).value().manifest);
    }
    Deleted erase(const Deletion& deletion) {
        return ask(Delete{"b", {deletion}}).value().items.at(0);
    }

    // Describes a version as KEY=CONTENT, with a star if it is the latest.
    static std::string text_of(const Version& version) {
        return version.entry.key + "=" + (version.is_marker ? "marker" : version.entry.etag) +
               (version.id == kNullVersion ? " null" : "") + (version.noncurrent_ms ? "" : "*");
    }
    Texts listed(ListVersions call = {"b"}) {
        Texts all;
        for (Versions page{.has_more = true}; page.has_more;) {
            page = ask(call).value();
            for (const Version& version : page.versions)
                all.push_back(text_of(version));
            all.insert(all.end(), page.prefixes.begin(), page.prefixes.end());
            call.after = page.last;
            call.after_id = page.last_id;
        }
        return all;
    }
    // Deletes each page before it asks for the next, as clients do that empty a bucket.
    void expect_nothing_left_after_deletion(uint64_t page_size = 2) {
        ListVersions call{.bucket = "b", .count = page_size};
        for (Versions page{.has_more = true}; page.has_more;) {
            page = ask(call).value();
            for (const Version& version : page.versions)
                EXPECT_TRUE(erase({version.entry.key, version.id}).was_found) << text_of(version);
            call.after = page.last;
            call.after_id = page.last_id;
        }
        ASSERT_EQ(refusal(RemoveBucket{"b"}), std::nullopt);
        end_leases(Table::Manifest);
        collect();
        EXPECT_EQ(totals(), Totals());
        EXPECT_EQ(ask(Survey())->history, History());
        EXPECT_EQ(tables(), "");
        EXPECT_EQ(chunks(), 0u);
    }
};

TEST_F(Versioned, OldVersionsKeepTheirChunksAndCount) {
    EXPECT_EQ(put("k", "old"), kLatest);
    enable();
    const VersionId first = put("k", "first");
    files().now_ms = 5000;
    const Deleted marker = erase({"k"});
    end_leases(Table::Manifest);
    collect();
    EXPECT_EQ(listed(), (Texts{"k=marker*", "k=first", "k=old null"}));
    EXPECT_EQ(ask(ListVersions{"b"})->versions[1].noncurrent_ms, 5000);
    EXPECT_EQ(get("k", first) + get("k", kNullVersion), "firstold");
    EXPECT_EQ(refusal(Stat{{"b", "k"}}), Refusal::NoObject);
    EXPECT_EQ(refusal(Stat{{"b", "k"}, marker.version_id}), Refusal::IsMarker);
    EXPECT_EQ(refusal(Stat{{"b", "other"}, first}), Refusal::NoVersion);
    EXPECT_TRUE(ask(Stat{{"b", "k"}, kLatest, true})->is_marker);
    EXPECT_TRUE(ask(List{"b"})->entries.empty());
    EXPECT_EQ(ask(FindBucket{"b"})->versioning.history, (History{2, 8, 1}));
    EXPECT_EQ(refusal(RemoveBucket{"b"}), Refusal::BucketNotEmpty);
    EXPECT_TRUE(erase({"k", marker.version_id}).is_marker);
    EXPECT_EQ(get("k"), "first");
    expect_nothing_left_after_deletion();
}

TEST_F(Versioned, ASuspendedBucketReplacesOnlyTheNullVersion) {
    put("k", "a");
    enable();
    put("k", "b");
    enable(false);
    EXPECT_EQ(put("k", "c"), kNullVersion);
    EXPECT_EQ(listed(), (Texts{"k=c null*", "k=b"}));
    EXPECT_EQ(erase({"k"}).version_id, kNullVersion);
    enable();
    put("k", "d");
    EXPECT_EQ(listed({.bucket = "b", .count = 1}), (Texts{"k=d*", "k=marker null", "k=b"}));
    enable(false);
    put("k", "e");
    EXPECT_EQ(listed(), (Texts{"k=e null*", "k=d", "k=b"}));
    expect_nothing_left_after_deletion(1);
}

TEST_F(Versioned, VersionsAreOrderedByCommitAndRetriesAddNone) {
    enable();
    const Path path{"b", "k"};
    const uint64_t upload = ask(BeginMultipart{path}).value().count;
    ask(CommitPart{path, upload, {.number = 1, .extent = write("parts")}}).value();
    const Commit slow{.path = path, .etag = "slow", .extent = write("slow")};
    put("k", "fast");
    const VersionId id = ask(slow).value().version_id;
    const CompleteMultipart completion{path, upload, {{1}}, 0, "parts"};
    const VersionId completed = ask(completion).value().version_id;
    EXPECT_EQ(ask(slow).value().version_id, id);
    EXPECT_EQ(ask(completion).value().version_id, completed);
    EXPECT_EQ(ask(Remove{"b", {"k"}})->count, 1u);
    EXPECT_EQ(ask(Remove{"b", {"k"}})->count, 0u);
    EXPECT_EQ(listed(), (Texts{"k=marker*", "k=parts", "k=slow", "k=fast"}));
}

TEST_F(Versioned, EveryPageSizeListsTheSame) {
    const std::string zero("a\0", 2);
    put("a", "0");
    put("z", "0");
    enable();
    for (const std::string& key : {std::string("a"), zero, std::string("d/1"), std::string("d0")}) {
        put(key, "1");
        put(key, "2");
    }
    for (const char* key : {"d/1", "d0", "e/1"})
        erase({key});
    const Texts folded{"a=2*",       "a=1",  "a=0 null", zero + "=2*", zero + "=1", "d/",
                       "d0=marker*", "d0=2", "d0=1",     "e/",         "z=0 null*"};
    EXPECT_EQ(listed({.bucket = "b", .delimiter = "/", .count = 1}), folded);
    const Texts all = listed();
    ASSERT_EQ(all.size(), 13u);
    for (uint64_t count = 1; count <= all.size(); ++count)
        EXPECT_EQ(listed({.bucket = "b", .count = count}), all) << count;
    EXPECT_EQ(listed({"b", "d/"}), (Texts{"d/1=marker*", "d/1=2", "d/1=1"}));
    EXPECT_EQ(listed({.bucket = "b", .after = "d0"}), (Texts{"e/1=marker*", "z=0 null*"}));
    expect_nothing_left_after_deletion();
}

TEST_F(Versioned, APageReadsNoMoreForManyVersionsOrMarkers) {
    enable();
    VersionId middle = kLatest;
    for (int i = 0; i < 2000; ++i) {
        const VersionId id = ask(Commit{{"b", "deep/key"}}).value().version_id;
        if (i == 1000) middle = id;
        erase({"gone/" + std::to_string(i)});
    }
    put("last", "x");
    const auto reads_of = [this](const auto& call) {
        EXPECT_EQ(refusal(call), std::nullopt);
        return files().last_reads;
    };
    constexpr size_t kFew = 40;
    EXPECT_LT(reads_of(List{"b"}), kFew);
    EXPECT_LT(reads_of(ListVersions{.bucket = "b", .delimiter = "/"}), kFew);
    EXPECT_LT(reads_of(ListVersions{"b", "", "", "deep/key", middle, 5}), kFew);
    EXPECT_LT(reads_of(ListVersions{.bucket = "b", .after = "deep/key", .count = 5}), kFew);
    EXPECT_LT(reads_of(Stat{{"b", "deep/key"}, middle}), kFew);
}

TEST_F(Versioned, ARenameAndARemovalOfAPrefixLoseNoVersion) {
    enable();
    const VersionId moved = put("from/k", "moved", {.tags = {{"a", "1"}}});
    put("to/k", "replaced");
    ask(Rename{{"b", "from/"}, {"b", "to/"}, true, true}).value();
    EXPECT_EQ(listed(), (Texts{"from/k=marker*", "from/k=moved", "to/k=moved*", "to/k=replaced"}));
    ask(Amend{.path = {"b", "from/k"}, .version_id = moved, .tags = Tags()}).value();
    erase({"from/k", moved});
    end_leases(Table::Manifest);
    collect();
    EXPECT_EQ(get("to/k"), "moved");
    const Object target = ask(Stat{{"b", "to/k"}}).value();
    EXPECT_EQ(target.attributes.tags, (Tags{{"a", "1"}}));
    EXPECT_EQ(ask(RemovePrefix{"b", ""})->count, 1u);
    EXPECT_EQ(listed({"b", "to/"}), (Texts{"to/k=marker*", "to/k=moved", "to/k=replaced"}));
    expect_nothing_left_after_deletion();
}

TEST_F(Versioned, ConditionsConcernTheChosenVersion) {
    enable();
    const VersionId old = put("k", "old");
    put("k", "newer");
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .condition = {.other_etag = "newer"}}),
              Refusal::Exists);
    EXPECT_EQ(erase({.key = "k", .etag = "old"}).refusal, Refusal::Changed);
    EXPECT_EQ(erase({.key = "k", .version_id = old, .bytes = 5}).refusal, Refusal::Changed);
    EXPECT_EQ(erase({.key = "k", .modified_second = 2}).refusal, Refusal::Changed);
    EXPECT_TRUE(erase({"k", old, true, "old", 3, 1}).was_found);
    EXPECT_TRUE(erase({.key = "k", .etag = "newer"}).is_marker);
    EXPECT_EQ(erase({.key = "k", .is_present = true}).refusal, Refusal::Changed);
    EXPECT_FALSE(erase({.key = "none", .is_present = true}).is_marker);
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .condition = {.is_absent = true}}), std::nullopt);
}

TEST_F(Versioned, LocksNeedTheirBucket) {
    const Attributes held{.lock = {.hold = LegalHold::On}};
    EXPECT_EQ(refusal(SetObjectLock{"b"}), Refusal::BadBucketState);
    enable();
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .attributes = held}), Refusal::NoObjectLock);
    EXPECT_EQ(refusal(BeginMultipart{.path = {"b", "k"}, .attributes = held}),
              Refusal::NoObjectLock);
    lock_bucket();
    EXPECT_EQ(refusal(SetVersioning{"b", false}), Refusal::BadBucketState);
    const VersionId id = put("k", "x", held);
    EXPECT_EQ(erase({.key = "k", .version_id = id, .bypasses = true}).refusal, Refusal::Locked);
    ask(Amend{.path = {"b", "k"}, .hold = LegalHold::Off}).value();
    expect_nothing_left_after_deletion();
}

TEST_F(Versioned, ARetentionOnlyGrowsUnlessGovernanceIsBypassed) {
    lock_bucket();
    const auto change = [this](const char* key, Retention retention, bool bypasses) {
        return refusal(Amend{.path = {"b", key}, .retention = retention, .bypasses = bypasses});
    };
    const VersionId soft = put("soft", "x", {.lock = {{Governance, 9000}}});
    const VersionId hard = put("hard", "x", {.lock = {{Compliance, 9000}}});
    for (const Retention weaker : {Retention{Compliance, 8000}, {Governance, 9000}, {}})
        EXPECT_EQ(change("hard", weaker, true), Refusal::Locked);
    EXPECT_EQ(change("hard", {Compliance, 9500}, false), std::nullopt);
    EXPECT_EQ(change("soft", {Governance, 8000}, false), Refusal::Locked);
    EXPECT_EQ(change("soft", {Governance, 8000}, true), std::nullopt);
    EXPECT_EQ(erase({"soft", soft}).refusal, Refusal::Locked);
    EXPECT_TRUE(erase({.key = "soft", .version_id = soft, .bypasses = true}).was_found);
    ask(Rename{{"b", "hard"}, {"b", "other"}}).value();
    EXPECT_EQ(get("hard", hard), "x");
    EXPECT_EQ(erase({.key = "hard", .version_id = hard, .bypasses = true}).refusal,
              Refusal::Locked);
    files().now_ms = 9500;
    expect_nothing_left_after_deletion();
}

TEST_F(Versioned, TheLeadersClockAloneNeitherEndsNorShortensARetention) {
    constexpr int64_t kDay = 86'400'000, kNow = 100 * kDay;
    lock_bucket({Compliance, 1});
    const Commit commit{.path = {"b", "k"}, .extent = write("x")};
    files().agreed_time = {0, 0};
    EXPECT_EQ(refusal(commit), Refusal::Unavailable);
    files().agreed_time = {kNow, kNow};
    const VersionId id = ask(commit).value().version_id;
    EXPECT_EQ(ask(Stat{commit.path})->attributes.lock.retention.until_ms, kNow + kDay - 1000);
    files().now_ms = kNow + 2 * kDay;
    EXPECT_EQ(erase({"k", id}).refusal, Refusal::Locked);
    files().agreed_time = {kNow + kDay, kNow + kDay};
    EXPECT_TRUE(erase({"k", id}).was_found);
}

TEST_F(Versioned, EveryNewVersionGetsTheDefaultRetention) {
    put("source", "x");
    lock_bucket({Governance, 0, 3});
    const Path parts{"b", "parts"};
    const uint64_t upload = ask(BeginMultipart{parts}).value().count;
    ask(CommitPart{parts, upload, {1}}).value();
    ask(CompleteMultipart{parts, upload, {{1}}}).value();
    ask(Copy{{"b", "source"}, {"b", "copy"}}).value();
    ask(Rename{{"b", "source"}, {"b", "renamed"}}).value();
    // The years from 1970 on include the leap day of 1972.
    const Retention wanted{Governance, files().now_ms + int64_t{3 * 365 + 1} * 86'400'000};
    for (const char* key : {"parts", "copy", "renamed"})
        EXPECT_EQ(ask(Stat{{"b", key}})->attributes.lock.retention, wanted) << key;
}

TEST_F(Versioned, ARenamedObjectLosesItsAclForGood) {
    const Attributes shared{.tags = {{"a", "1"}}, .acl = "b/ann r*"};
    put("k", "one", shared);
    ask(Rename{{"b", "k"}, {"b", "l"}}).value();
    EXPECT_EQ(ask(Stat{{"b", "l"}})->attributes, Attributes{shared.tags});
    ask(Rename{{"b", "l"}, {"b", "k"}}).value();
    EXPECT_EQ(ask(Stat{{"b", "k"}})->attributes, Attributes{shared.tags});
}

TEST_F(Versioned, OnlyAMarkerThatHidesNothingTakesSpace) {
    const auto grows = [this](const Deletion& deletion) {
        const kv::Command command = command_of(Delete{"b", {deletion}});
        return takes_space(command, run(command));
    };
    EXPECT_FALSE(grows({"missing"}));
    enable();
    const VersionId id = put("k", "one");
    EXPECT_FALSE(grows({"k"}));
    EXPECT_TRUE(grows({"k"}));
    EXPECT_TRUE(grows({"missing"}));
    EXPECT_FALSE(grows({"k", id}));
}

TEST(FullDisks, RefuseNewTagsAndLongSettingsButNoRemoval) {
    const auto grows = [](const auto& call) {
        const kv::Command command = command_of(call);
        return kv::evaluate(command, kv::keys_read(command), {nullptr}, {}).grows;
    };
    const std::string text(1000, 'x');
    EXPECT_TRUE(grows(SetDocument{"b", {Document::Kind::Policy, text}}));
    EXPECT_TRUE(grows(Amend{.tags = Tags{{"a", "1"}}}));
    EXPECT_TRUE(grows(Amend{.acl = text}));
    EXPECT_FALSE(grows(SetDocument{"b", {Document::Kind::Policy, ""}}));
    EXPECT_FALSE(grows(Amend{.tags = Tags()}));
    EXPECT_FALSE(grows(Amend{.acl = "b/ann f=ann"}));
    EXPECT_FALSE(grows(Amend{.hold = LegalHold::Off}));
}

TEST(VersionIds, HaveOneText) {
    for (const VersionId id : {kNullVersion, VersionId{2}, VersionId{1} << 63})
        EXPECT_EQ(version_in(version_text(id)), id);
    for (const char* text : {"", "7", "NULL", "0000000000000000", "0000000000000001",
                             "ffffffffffffffff", "00000000000000zz"})
        EXPECT_EQ(version_in(text), std::nullopt) << text;
}

}  // namespace
}  // namespace asterias::file::versions_test
