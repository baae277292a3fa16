#include <gtest/gtest.h>

#include "facet/file/file_test_bench.h"

namespace asterias::file {
namespace {

class Objects : public testing::Test, public Bench {
protected:
    Objects() { ask(MakeBucket{"b"}).value(); }

    Entry put(const std::string& key, std::string_view content) {
        return ask(Commit{.path = {"b", key}, .extent = write(content)}).value();
    }
    std::string get(const std::string& key) {
        return content_of(ask(Stat{{"b", key}}).value().manifest);
    }
    bool takes_chunk(uint64_t blob) {
        return run(chunk::put({blob, 5}, Bytes::literal("late chunk"))).kind == kv::Reply::Kind::Ok;
    }
};

TEST_F(Objects, ARepeatedCommitKeepsItsBlobAndUndoesNoLaterWrite) {
    const Commit commit{
        .path = {"b", "k"}, .condition = {.is_absent = true}, .extent = write("first")};
    const Entry entry = ask(commit).value();
    EXPECT_EQ(ask(commit).value(), entry);
    ask(AbandonBlob{commit.extent.blob}).value();
    end_leases(Table::Open);
    end_leases(Table::Manifest);
    collect();
    EXPECT_EQ(get("k"), "first");
    put("k", "second");
    EXPECT_EQ(ask(commit).value(), entry);
    EXPECT_EQ(get("k"), "second");
}

TEST_F(Objects, ACommitFailsBehindItsLeaseARefusalOrARestore) {
    const Extent expired = write("x");
    end_leases(Table::Open);
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .extent = expired}), Refusal::Expired);
    const Extent refused = write("x");
    EXPECT_EQ(refusal(Commit{.path = {"none", "k"}, .extent = refused}), Refusal::NoBucket);
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .extent = refused}), Refusal::Expired);
    const Extent earlier = write("x");
    ++stores[kv::Facet::Files].era;
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .extent = earlier}), Refusal::Expired);
    collect();
    EXPECT_EQ(chunks(), 0u);
    EXPECT_EQ(tables(), "b");
}

TEST_F(Objects, ALateChunkIsRefusedWithAndWithoutAnOlderUpload) {
    const Extent older = write("slow"), abandoned = write("gone");
    ask(AbandonBlob{abandoned.blob}).value();
    collect();
    EXPECT_FALSE(takes_chunk(abandoned.blob));
    EXPECT_TRUE(takes_chunk(older.blob));
    ask(AbandonBlob{older.blob}).value();
    collect();
    EXPECT_FALSE(takes_chunk(abandoned.blob) || takes_chunk(older.blob));
    for (size_t group = 0; group < kv::kBulkGroupsLeast; ++group)
        EXPECT_EQ(tables(chunk::group(group)), "");
}

TEST_F(Objects, ABlobKeepsItsGroupsAndLaterBlobsNeverGetFewer) {
    std::vector<std::pair<uint64_t, size_t>> blobs;
    for (const auto [asked, given] : {std::pair(8, 8), {12, 12}, {9, 12}, {40, 40}})
        blobs.emplace_back(ask(OpenBlob{static_cast<uint64_t>(asked)}).value().blob, given);
    put("k", "content");
    const kv::Striping striping = ask(Stat{{"b", "k"}}).value().striping;
    for (const auto& [blob, groups] : blobs)
        EXPECT_EQ(striping.groups_of(blob).count, groups);
    EXPECT_EQ(refusal(OpenBlob{kv::kBulkGroupsMax + 1}), Refusal::Invalid);
}

TEST_F(Objects, EachBlobRemembersItsApplicationWhileTheSharedGroupsGrow) {
    std::map<uint64_t, OpenBlob> blobs;
    kv::Striping striping;
    for (const OpenBlob& call :
         {OpenBlob{8}, {9, "", 4096}, {9}, {12}, {12, "", 64992}, {12, "", 4096}, {12}}) {
        const Opened opened = ask(call).value();
        EXPECT_TRUE(blobs.empty() || opened.blob > blobs.rbegin()->first);
        blobs[opened.blob] = call;
        striping = opened.striping;
    }
    for (const auto& [blob, call] : blobs) {
        EXPECT_EQ(striping.application_of(blob), call.application);
        EXPECT_EQ(striping.groups_of(blob).count, call.application ? kv::kOwnGroups : call.groups);
    }
    EXPECT_EQ(refusal(OpenBlob{8, "", 16}), Refusal::Invalid);
}

TEST_F(Objects, ADeletedObjectKeepsItsChunksForReadersAndCopies) {
    put("k", "content");
    const Object read = ask(Stat{{"b", "k"}}).value();
    ask(Copy{{"b", "k"}, {"b", "copy"}}).value();
    ask(Remove{"b", {"k"}}).value();
    end_leases(Table::Manifest);
    collect();
    EXPECT_EQ(get("copy"), "content");
    ask(Remove{"b", {"copy"}}).value();
    collect();
    EXPECT_EQ(content_of(read.manifest), "content");
    end_leases(Table::Manifest);
    collect();
    EXPECT_EQ(chunks(), 0u);
}

TEST_F(Objects, ACompletionChecksItsPartsAndMayBeRepeated) {
    const Path path{"b", "k"};
    const uint64_t id = ask(BeginMultipart{path, {{"a", "1"}, {"b", "2"}}}).value().count;
    for (const uint32_t number : {1u, 2u, 3u})
        ask(CommitPart{path, id, {number, "tag", "", 0, write(std::to_string(number))}}).value();
    EXPECT_EQ(refusal(CommitPart{path, id, {kPartsMax + 1}}), Refusal::BadPart);
    EXPECT_EQ(refusal(CompleteMultipart{path, id, {{1, "other"}}}), Refusal::BadPart);
    EXPECT_EQ(refusal(CompleteMultipart{path, id, {{1}, {1}}}), Refusal::PartsOutOfOrder);
    EXPECT_EQ(refusal(CompleteMultipart{path, id, {{1}, {3}}, 2}), Refusal::PartTooSmall);
    EXPECT_EQ(refusal(CompleteMultipart{{"b", "other"}, id, {{1}}}), Refusal::NoMultipart);
    EXPECT_TRUE(ask(ListParts{path, id, 1, 1}).value().has_more);
    const CompleteMultipart completion{path, id, {{1, "tag"}, {3}}, 1, "etag", {{"b", "3"}}};
    const Entry entry = ask(completion).value();
    EXPECT_EQ(ask(completion).value(), entry);
    EXPECT_EQ(refusal(CompleteMultipart{path, id, {{1}, {2}, {3}}, 1, "etag"}),
              Refusal::NoMultipart);
    EXPECT_EQ(refusal(CompleteMultipart{path, id, {{1}, {2}}, 1, "other"}), Refusal::NoMultipart);
    collect();
    EXPECT_EQ(get("k"), "13");
    EXPECT_EQ(chunks(), 2u);
    EXPECT_EQ(ask(Stat{path})->manifest.headers, (std::vector<Header>{{"a", "1"}, {"b", "3"}}));
}

TEST_F(Objects, UploadsAreListedByKeyAndEndWithTheirBucket) {
    const std::vector<std::string> keys{"a", "a", std::string("a\0", 2), "a\1", "b"};
    for (const size_t at : {4u, 2u, 0u, 3u, 1u})
        ask(BeginMultipart{{"b", keys[at]}}).value();
    std::vector<std::string> listed;
    for (ListMultiparts next{.bucket = "b", .count = 1};;) {
        const Multiparts page = ask(next).value();
        next.after_key = listed.emplace_back(page.items.at(0).key);
        next.after_id = page.items[0].id;
        if (!page.has_more) break;
    }
    EXPECT_EQ(listed, keys);
    EXPECT_EQ(ask(ListMultiparts{"b", "a", "a"})->items.size(), 2u);
    for (int i = 0; i < 700; ++i)
        ask(BeginMultipart{{"b", "many"}}).value();
    ask(RemoveBucket{"b"}).value();
    EXPECT_GT(totals().multiparts, 0u) << "one command does a bounded part of the work";
    ask(MakeBucket{"b"}).value();
    EXPECT_TRUE(ask(ListMultiparts{"b"})->items.empty());
    end_leases(Table::UploadName);
    EXPECT_EQ(tables(), "b");
}

TEST_F(Objects, AnArrivalIsTakenOnce) {
    ask(SetArrivals{"b", {"in/", "q"}}).value();
    ask(SetArrivals{"b", {"in/a", "q"}}).value();
    const Entry entry = ask(Commit{{"b", "in/a\"\n"}, "tag", {}, {}, Bytes::literal("xy")}).value();
    put("tmp/b", "x");
    ask(Rename{{"b", "tmp/"}, {"b", "in/c/"}, true}).value();
    const PendingWork pending_work = ask(ReadChores()).value();
    ASSERT_EQ(pending_work.messages.size(), 2u);
    EXPECT_EQ(pending_work.messages[0].str(),
              R"({"bucket":"b","key":"in/a\"\n","bytes":2,"etag":"tag","version":")" +
                  std::to_string(entry.version) + R"(","time_ms":1000})");
    EXPECT_EQ(ask(Survey())->arrival_queue, "q");
    const kv::Command take = command_of(TakeArrivals{pending_work.outbox, 2});
    EXPECT_EQ(run(take).kind, kv::Reply::Kind::Bulk);
    put("in/d", "x");
    put("in/e", "x");
    const kv::Reply again = stores[kv::Facet::Files].run(kv::Store::batch({take}));
    EXPECT_EQ(again.kind, kv::Reply::Kind::Error) << "the error takes back its whole transaction";
    EXPECT_EQ(failure_in(again).why, Refusal::Invalid) << "no gateway repeats it";
    EXPECT_EQ(totals().arrivals, 2u);
}

TEST_F(Objects, LimitsAreRefusedByName) {
    const auto text = [this](const auto& question) { return ask(question).error().text; };
    for (const std::string name : {"", "Upper", "a/b", ".dot", "a b"})
        EXPECT_TRUE(text(MakeBucket{name}).contains("file-bucket-name-max")) << name;
    const std::string longest(kKeyBytesMax, 'k');
    EXPECT_TRUE(text(Commit{{"b", longest + "k"}}).contains("file-key-bytes-max"));
    EXPECT_TRUE(text(Commit{{"b", "k"}, "", {{"h", std::string(kHeadersBytesMax, 'v')}}})
                    .contains("file-headers-bytes-max"));
    put("a", "x");
    put(longest, "x");
    ask(MakeBucket{"c"}).value();
    EXPECT_EQ(refusal(Rename{{"b", ""}, {"c", "longer/"}, true}), Refusal::BadKey);
    EXPECT_EQ(ask(FindBucket{"b"})->objects, 2u);
    for (size_t i = 0; i < kArrivalRulesMax; ++i)
        ask(SetArrivals{"b", {std::to_string(i), "q"}}).value();
    EXPECT_TRUE(text(SetArrivals{"b", {"more", "q"}}).contains("file-arrival-rules-max"));
}

// A leader spreads each row that it writes again. The repair restores only the others.
TEST_F(Objects, NoFlippedBitInARowLetsADeletionDestroyAnotherFile) {
    put("kept", "content");
    for (const char* copy : {"first", "second"})
        ask(Copy{{"b", "kept"}, {"b", copy}}).value();
    for (const auto& [key, value] : stores[kv::Facet::Files].state)
        for (size_t bit = 0; bit < 8 * value.size() && kv::database_of(key) == 0; ++bit) {
            Bench leader = *this;
            std::map<Bytes, Bytes>& rows = leader.stores[kv::Facet::Files].state;
            std::string flipped = value.str();
            flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ 1 << bit % 8);
            rows[key] = Bytes::copy(flipped);
            try {
                std::ignore = leader.ask(OpenBlob());
                std::ignore = leader.ask(Remove{"b", {"first", "second"}});
                leader.end_leases(Table::Manifest);
                leader.collect();
            } catch (const std::exception& error) {
                SUCCEED() << error.what();
            }
            if (rows.contains(key) && rows[key].view() == flipped) rows[key] = value;
            const auto kept = leader.ask(Stat{{"b", "kept"}});
            ASSERT_TRUE(kept && leader.content_of(kept->manifest) == "content") << bit;
        }
}

TEST_F(Objects, TheLargestRenameIsOneCommand) {
    for (size_t i = 0; i <= kRenamedMax; ++i)
        ask(Commit{{"b", "from/" + std::to_string(i)}}).value();
    const Rename rename{{"b", "from/"}, {"b", "to/"}, true};
    EXPECT_EQ(refusal(rename), Refusal::TooManyRenamed);
    ask(Remove{"b", {"from/0"}}).value();
    EXPECT_EQ(ask(rename).value().count, kRenamedMax);
    EXPECT_EQ(ask(List{"b", "", "/"})->prefixes, std::vector<std::string>{"to/"});
    EXPECT_TRUE(ask(RemovePrefix{"b", "to/"})->has_more);
}

}  // namespace
}  // namespace asterias::file
