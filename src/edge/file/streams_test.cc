// Tests uploads and downloads against the real file facet, with lost and delayed replies.
#include "edge/file/streams_test_bench.h"

namespace asterias::edge {
namespace {

using chunk::kChunkBytes;
using file::Refusal;

TEST_F(FileStreams, EverySizeAndRangeComesBack) {
    for (const size_t size : {size_t{0}, file::kUnchunkedBytesMax, file::kUnchunkedBytesMax + 1,
                              kChunkBytes, kChunkBytes + 1, 10 * kChunkBytes - 1}) {
        const std::string content = pattern(size);
        ASSERT_EQ(put(content, size % 2 ? size : 300'000).value().bytes, size);
        EXPECT_EQ(object().manifest.extents.empty(), size <= file::kUnchunkedBytesMax);
        EXPECT_TRUE(get().value() == content) << size;
        for (const size_t offset : {size / 2, std::min(size, kChunkBytes - 1), size})
            EXPECT_TRUE(get({offset, kChunkBytes}).value() == content.substr(offset, kChunkBytes));
        EXPECT_EQ(get({size + 1, 5}).value(), "");
    }
}

TEST_F(FileStreams, AnObjectIsReadFromTheGroupsThatItWasWrittenTo) {
    const std::string content = pattern(12 * kChunkBytes);
    put(content).value();
    groups.ask(file::OpenBlob{12}).value();
    EXPECT_TRUE(get().value() == content);
    EXPECT_EQ(groups.tables(chunk::group(11)), "");
    put(content).value();
    EXPECT_TRUE(get().value() == content);
    EXPECT_EQ(groups.tables(chunk::group(11)), "cs");
}

TEST_F(FileStreams, ARangeCrossesPartsOfAnySize) {
    file::CompleteMultipart completion{path, groups.ask(file::BeginMultipart{path})->count};
    std::string whole;
    for (uint32_t number = 0;
         const size_t size : {size_t{3}, size_t{0}, kChunkBytes + 2, size_t{4}}) {
        Upload upload(*files, DataKey());
        whole += pattern(size);
        wait(upload.write(Bytes::copy(pattern(size)))).value().value();
        wait(upload.finish(file::CommitPart{path, completion.id, {++number}})).value().value();
        completion.parts.push_back({number});
    }
    groups.ask(completion).value();
    for (const size_t offset : {size_t{0}, size_t{3}, kChunkBytes + 3, kChunkBytes + 5})
        EXPECT_TRUE(get({.offset = offset}).value() == whole.substr(offset)) << offset;
}

TEST_F(FileStreams, AMissingChangedOrShortChunkFailsTheDownload) {
    put(pattern(kChunkBytes)).value();
    BytesBuilder shorter;
    shorter.append("short");
    const Bytes sealed = chunk::seal({object().manifest.extents[0].blob}, std::move(shorter));
    for (const kv::Reply& wrong : {kv::Reply::nil(), kv::Reply::bulk(sealed),
                                   kv::Reply::bulk(Bytes::copy(pattern(kChunkBytes + 4)))}) {
        groups.spoil = [&wrong](const kv::Command&, kv::Reply& reply) { reply = wrong; };
        EXPECT_EQ(get().error().why, Refusal::Damaged);
    }
}

TEST_F(FileStreams, LostRepliesAreOvercomeButASmallCommitIsNotRepeated) {
    groups.spoil = [this](const kv::Command& command, kv::Reply& reply) {
        if (groups.asked[command.number] % 2)
            reply = kv::Reply::error(command.is_write() ? execute::kUnknown : execute::kTryAgain);
    };
    const std::string content = pattern(3 * kChunkBytes);
    ASSERT_TRUE(put(content));
    groups.end_leases(file::Table::Open);
    groups.collect();
    EXPECT_TRUE(get().value() == content);
    EXPECT_EQ(groups.chunks(), 3u);
    EXPECT_EQ(put("small").error().why, Refusal::Unknown);
    EXPECT_EQ(groups.asked[std::to_underlying(file::Call::Commit)], 3);
}

TEST_F(FileStreams, ACommitInDoubtIsNeverReportedAsRefused) {
    groups.spoil = [this](const kv::Command& command, kv::Reply& reply) {
        if (command.number != std::to_underlying(file::Call::Commit)) return;
        if (groups.asked[command.number] > 1) return;
        groups.ask(file::Remove{"b", {"k"}}).value();
        groups.end_leases(file::Table::Manifest);
        reply = kv::Reply::error(execute::kUnknown);
    };
    EXPECT_EQ(put(pattern(kChunkBytes)).error().why, Refusal::Unknown);
}

TEST_F(FileStreams, SlowGroupsHoldUpTheWritersAndBoundWhatIsUnderWay) {
    groups.holds_chunks = true;
    const Bytes large = Bytes::copy(pattern(10 * kChunkBytes));
    std::deque<Upload> uploads;
    for (int i = 0; i < 6; ++i)
        EXPECT_FALSE(wait(uploads.emplace_back(*files, DataKey()).write(large), seconds(1)));
    EXPECT_EQ(groups.held.size(), 4u);
    EXPECT_EQ(files->held_bytes, (4 * 8 + 2) * kChunkBytes);
    uploads.clear();
    for (execute::Completion& done : std::exchange(groups.held, {}))
        done({kv::Reply::ok(), {}});
    world.run_for(seconds(1));
    EXPECT_TRUE(groups.held.empty()) << "the chunks of abandoned uploads are not sent";
    EXPECT_EQ(groups.totals().garbage, 6u);
}

TEST_F(FileStreams, SmallObjectsShareARoundTrip) {
    const std::string content = pattern(20'000);
    put(content).value();
    groups.holds_chunks = true;
    std::deque<Upload> uploads;
    std::deque<Download> downloads;
    for (int i = 0; i < 64; ++i) {
        ended(uploads.emplace_back(*files, DataKey()).write(Bytes::copy(content))).value();
        wait(uploads.back().finish(file::Commit{path}), milliseconds(10));
        wait(downloads.emplace_back(*files, object(), Download::Range()).read(), milliseconds(10));
    }
    EXPECT_EQ(groups.held.size(), 2 * 64u);
    EXPECT_TRUE(files->has_room(1)) << "a large transfer beside them keeps its chunks";
}

TEST_F(FileStreams, TheWindowOfWritesGrowsWhileTheGroupsKeepUp) {
    groups.holds_chunks = true;
    Upload upload(*files, DataKey());
    wait(upload.write(Bytes::copy(std::string(64 * kChunkBytes, 'x'))), milliseconds(10));
    for (int round = 0; round < 8; ++round) {
        host->shard().post([this] {
            for (execute::Completion& done : std::exchange(groups.held, {}))
                done({kv::Reply::ok(), {}});
        });
        world.run_for(milliseconds(30));
    }
    EXPECT_EQ(groups.held.size(), 8u);
}

TEST_F(FileStreams, OneUploadHasMoreChunksUnderWayIfTheyTravelFar) {
    groups.holds_chunks = true;
    Upload upload(*files, DataKey());
    wait(upload.write(Bytes::copy(std::string(256 * kChunkBytes, 'x'))), milliseconds(10));
    for (int round = 0; round < 12; ++round) {
        world.run_for(milliseconds(130));
        host->shard().post([this] {
            for (execute::Completion& done : std::exchange(groups.held, {}))
                done({kv::Reply::ok(), {}});
        });
    }
    world.run_for(milliseconds(1));
    EXPECT_EQ(groups.held.size(), 24u);
}

TEST_F(FileStreams, ApplicationsTakeTurnsHoweverManyUploadsTheyHave) {
    groups.holds_chunks = true;
    const Bytes chunk = Bytes::copy(pattern(kChunkBytes));
    std::deque<Upload> flood;
    for (int i = 0; i < 20; ++i)
        wait(flood.emplace_back(*files, DataKey(), 4096).write(chunk), seconds(1));
    Upload other(*files, DataKey(), 4097);
    wait(other.write(chunk), seconds(1));
    const auto release = [this] {
        for (execute::Completion& done : std::exchange(groups.held, {}))
            done({kv::Reply::ok(), {}});
        world.run_for(milliseconds(10));
    };
    release();
    flood.clear();
    release();
    EXPECT_EQ(files->held_bytes, 0u) << "its chunk was among the next four";
}

TEST_F(FileStreams, SlowClientsRenewTheirLeases) {
    put(pattern(kChunkBytes)).value();
    const int& renewals = groups.asked[std::to_underlying(kv::LeaseStep::Renew)];
    {
        const Download download(*files, object(), {});
        world.run_for(milliseconds(file::kGraceMs));
        EXPECT_GE(renewals, 3);
    }
    Upload upload(*files, DataKey());
    wait(upload.write(Bytes::copy(pattern(kChunkBytes)))).value().value();
    groups.spoil = [](const kv::Command&, kv::Reply& reply) { reply = kv::Reply::nil(); };
    world.run_for(milliseconds(file::kBlobLeaseMs / 2));
    EXPECT_EQ(wait(upload.write(Bytes::literal("more"))).value().error().why, Refusal::Expired);
}

}  // namespace
}  // namespace asterias::edge
