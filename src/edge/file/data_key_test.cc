// Tests the format of encrypted files with seeded sizes, parts, ranges and damage, and its keys.
#include "base/prng.h"
#include "edge/file/streams_test_bench.h"

namespace asterias::edge::data_key_test {
namespace {

using chunk::kChunkBytes;
using file::kSegmentBytes, file::Refusal;
using Kind = Encryption::Kind;

const std::string kMark = "secret ", kOwnKey(32, 'c');
const port::MasterKey kOld{"old", std::string(32, 'o')}, kNew{"new", std::string(32, 'n')};

struct EncryptedFiles : FileStreams {
    EncryptedFiles() { cipher.set_master_keys({kOld}); }

    // Returns a text in which each offset reads differently.
    static std::string text_of(size_t bytes) {
        static std::string all;
        while (all.size() < bytes)
            all += kMark + std::to_string(all.size());
        return all.substr(0, bytes);
    }
    // Returns a number up to `most`, which is often beside a boundary of the format.
    static size_t size_below(Prng& prng, size_t most) {
        constexpr size_t kUnits[] = {1, file::kUnchunkedBytesMax, kSegmentBytes, kChunkBytes};
        const size_t unit = kUnits[prng.below(std::size(kUnits))];
        const size_t near = unit * prng.below(3) + prng.below(3);
        return std::min(most, prng.chance(0.3) ? prng.below(most + 1) : near - (near > 0));
    }

    DataKey new_key() { return DataKey::make(*files, encryption).value(); }
    void store(const std::string& content) {
        Upload upload(*files, new_key());
        ended(upload.write(Bytes::copy(content))).value();
        ended(upload.finish(file::Commit{path})).value();
    }
    uint64_t begin() {
        file::BeginMultipart call{path};
        new_key().seal(call);
        return groups.ask(call).value().count;
    }
    void store_part(uint64_t id, uint32_t number, const std::string& content) {
        const auto headers = groups.ask(file::ListParts{path, id}).value().upload.headers;
        Upload upload(*files, DataKey::unwrap(*files, headers, encryption.customer_key).value());
        ended(upload.write(Bytes::copy(content))).value();
        ended(upload.finish(file::CommitPart{path, id, {number}})).value();
    }
    file::CompleteMultipart completion_of(uint64_t id) {
        const file::PartListing stored = groups.ask(file::ListParts{path, id}).value();
        file::CompleteMultipart call{path, id};
        for (const file::Part& part : stored.parts)
            call.parts.push_back({part.number});
        DataKey::seal(*files, stored, call).value();
        return call;
    }
    void store_in_parts(const std::vector<std::string>& parts) {
        const uint64_t id = begin();
        for (uint32_t number = 1; const std::string& part : parts)
            store_part(id, std::exchange(number, number + 2), part);
        groups.ask(completion_of(id)).value();
    }
    file::FileOutcome<std::string> read(const file::Object& stored, Download::Range range = {}) {
        Download download(*files, stored, range, encryption.customer_key);
        std::string all;
        while (download.left() > 0)
            all += TRY(ended(download.read())).view();
        return all;
    }
    std::optional<Refusal> refusal_of(const file::Object& stored) {
        const auto content = read(stored);
        return content ? std::nullopt : std::optional(content.error().why);
    }
    bool has_stored(std::string_view text) {
        for (const auto& [facet, one] : groups.stores)
            for (const auto& [key, value] : one.state)
                if (value.view().contains(text)) return true;
        return false;
    }
    // Returns the content of a chunk of the first blob of the object.
    std::string chunk_at(uint64_t index) {
        const chunk::ChunkAddress place{object().manifest.extents[0].blob, index};
        return chunk::unseal(place, groups.run(chunk::get(place)).text).value().str();
    }
    // Replaces the first chunk in replies, and gives it a valid checksum.
    void forge_first_chunk(const std::string& content) {
        const chunk::ChunkAddress place{object().manifest.extents[0].blob};
        groups.spoil = [place, content](const kv::Command& command, kv::Reply& reply) {
            if (!kv::is_chunks(command.facet) || command.values != chunk::get(place).values) return;
            BytesBuilder forged;
            forged.append(content);
            reply = kv::Reply::bulk(chunk::seal(place, std::move(forged)));
        };
    }

    Encryption encryption{Kind::Master};
};

TEST_F(EncryptedFiles, AnUploadThatEndsWhileAChunkIsEncryptedDoesNotSendIt) {
    std::optional<Upload> upload(std::in_place, *files, new_key());
    host->shard().post([&] {
        upload->write(Bytes::copy(text_of(kChunkBytes))).then([&](auto) { upload.reset(); });
    });
    groups.holds_chunks = true;
    world.run_for(seconds(1));
    EXPECT_FALSE(upload);
    EXPECT_TRUE(groups.held.empty());
}

TEST_F(EncryptedFiles, ADownloadMayEndWhileAChunkIsDecrypted) {
    store(text_of(kChunkBytes));
    std::optional<Download> download(std::in_place, *files, object(), Download::Range());
    // The second post() comes behind that of the reply.
    groups.spoil = [&](const kv::Command&, kv::Reply&) {
        host->shard().post([&] { host->shard().post([&] { download.reset(); }); });
    };
    EXPECT_FALSE(wait(download->read(), seconds(1)));
    EXPECT_FALSE(download);
}

TEST_F(EncryptedFiles, RandomSizesPartsAndRangesComeBackAndNoPlainTextIsStored) {
    for (uint64_t seed = 1; seed <= 24; ++seed) {
        SCOPED_TRACE(seed);
        Prng prng(seed);
        encryption = seed % 2 ? Encryption{Kind::Master} : Encryption{Kind::Customer, kOwnKey};
        const std::string content = text_of(size_below(prng, 2 * kChunkBytes + kSegmentBytes));
        std::vector<std::string> parts;
        size_t cut = 0;
        while (prng.chance(0.5))
            cut += parts.emplace_back(content.substr(cut, size_below(prng, kChunkBytes))).size();
        parts.push_back(content.substr(cut));
        parts.size() == 1 ? store(content) : store_in_parts(parts);
        const file::Object stored = object();
        ASSERT_EQ(stored.entry.bytes, content.size());
        EXPECT_TRUE(read(stored).value() == content);
        for (int i = 0; i < 8; ++i) {
            const size_t offset = size_below(prng, content.size());
            const size_t bytes = size_below(prng, content.size());
            EXPECT_TRUE(read(stored, {offset, bytes}).value() == content.substr(offset, bytes))
                << offset << " " << bytes;
        }
    }
    EXPECT_FALSE(has_stored(kMark));
    EXPECT_FALSE(has_stored(kOwnKey));
    EXPECT_FALSE(has_stored(kOld.secret));
    put(text_of(100)).value();
    EXPECT_TRUE(has_stored(kMark)) << "the search finds a plain file";
}

TEST_F(EncryptedFiles, AChangedOrMovedSegmentIsDamage) {
    constexpr size_t kStored = file::encrypted_bytes(kSegmentBytes);
    store(text_of(2 * kChunkBytes));
    const std::string of_earlier_object = chunk_at(0);
    store(text_of(2 * kChunkBytes));
    const std::string first = chunk_at(0);
    ASSERT_EQ(first.size(), file::encrypted_bytes(kChunkBytes));
    forge_first_chunk(first);
    ASSERT_EQ(refusal_of(object()), std::nullopt);
    std::vector<std::string> forgeries{of_earlier_object, chunk_at(1), first.substr(kStored),
                                       first.substr(kStored) + first.substr(0, kStored)};
    for (uint64_t seed = 1; seed <= 12; ++seed) {
        Prng prng(seed);
        forgeries.emplace_back(first)[size_below(prng, first.size() - 1)] ^= 1;
    }
    for (size_t i = 0; i < forgeries.size(); ++i) {
        forge_first_chunk(forgeries[i]);
        EXPECT_EQ(refusal_of(object()), Refusal::Damaged) << i;
    }
}

TEST_F(EncryptedFiles, AManifestThatIsCutReorderedOrChangedIsDamage) {
    encryption = {Kind::Customer, kOwnKey};
    store_in_parts({text_of(kSegmentBytes), text_of(kSegmentBytes), text_of(2 * kChunkBytes)});
    file::Object swapped = object(), without_last = swapped, shortened = swapped;
    std::swap(swapped.manifest.extents[0], swapped.manifest.extents[1]);
    without_last.manifest.extents.pop_back();
    without_last.entry.bytes -= 2 * kChunkBytes;
    shortened.manifest.extents.back().bytes -= kChunkBytes;
    shortened.entry.bytes -= kChunkBytes;
    store("inline");
    file::Object cut = object(), changed = cut;
    std::string box = cut.manifest.content.str();
    cut.manifest.content = Bytes::copy(box.substr(0, box.size() - 1));
    --cut.entry.bytes;
    box.back() ^= 1;
    changed.manifest.content = Bytes::copy(box);
    for (const file::Object& forged : {swapped, without_last, shortened, cut, changed})
        EXPECT_EQ(refusal_of(forged), Refusal::Damaged);
}

// Version 0.2 ignores the envelope, and may get an encrypted file from a backup.
TEST_F(EncryptedFiles, AReaderThatIgnoresTheEnvelopeGetsNoCipherText) {
    for (const size_t size : {size_t{1}, file::kUnchunkedBytesMax, kSegmentBytes, kChunkBytes}) {
        store(text_of(size));
        file::Object bare = object();
        EXPECT_EQ(bare.manifest.extents.empty(), size <= file::kUnchunkedBytesMax);
        bare.manifest.headers.clear();
        EXPECT_EQ(refusal_of(bare), Refusal::Damaged) << size;
    }
}

TEST_F(EncryptedFiles, AnyDamageToTheEnvelopeFailsTheRead) {
    store("inline");
    const file::Object stored = object();
    for (size_t at = 0; at < stored.manifest.headers.at(0).value.size(); ++at) {
        file::Object damaged = stored;
        damaged.manifest.headers[0].value[at] ^= 0x55;
        EXPECT_NE(refusal_of(damaged), std::nullopt) << at;
    }
}

TEST_F(EncryptedFiles, APartThatIsReplacedDuringTheCompletionIsNotSealedByMistake) {
    const uint64_t id = begin();
    store_part(id, 1, "first");
    const file::CompleteMultipart outdated = completion_of(id);
    store_part(id, 1, "again");
    EXPECT_EQ(groups.refusal(outdated), Refusal::PartReplaced);
    EXPECT_EQ(groups.refusal(file::CompleteMultipart{path, id, {{1}}}), Refusal::PartReplaced);
    groups.ask(completion_of(id)).value();
    EXPECT_EQ(read(object()).value(), "again");
}

TEST_F(EncryptedFiles, OnlyTheKeyOfTheClientOpensItsFile) {
    store("of the node");
    const file::Object of_node = object();
    encryption = {Kind::Customer, kOwnKey};
    EXPECT_EQ(refusal_of(of_node), Refusal::NeedlessCustomerKey);
    cipher.set_master_keys({});
    store("of the client");
    EXPECT_EQ(read(object()).value(), "of the client");
    encryption.customer_key[0] = 'd';
    EXPECT_EQ(refusal_of(object()), Refusal::WrongCustomerKey);
    encryption = {};
    EXPECT_EQ(refusal_of(object()), Refusal::NeedsCustomerKey);
}

TEST_F(EncryptedFiles, ACopyKeepsItsEnvelopeOrMovesToTheFirstMasterKey) {
    const std::string content = text_of(kSegmentBytes);
    store(content);
    std::vector<file::Header> headers{{"content-type", "text/plain"}};
    groups.ask(file::Copy{path, path, headers}).value();
    cipher.set_master_keys({kNew});
    EXPECT_EQ(refusal_of(object()), Refusal::UnknownMasterKey);
    cipher.set_master_keys({kNew, kOld});
    DataKey::unwrap(*files, object().manifest.headers).value().rewrap(encryption, headers).value();
    groups.ask(file::Copy{path, path, headers}).value();
    cipher.set_master_keys({kNew});
    EXPECT_TRUE(read(object()).value() == content);
    EXPECT_EQ(groups.chunks(), 1u);
}

TEST_F(EncryptedFiles, TheDefaultOfABucketNeverFallsBackToPlainText) {
    EXPECT_EQ(ended(default_key(*files, "b")).value().kind(), Kind::None);
    put("plain").value();
    groups.ask(file::MakeBucket{"safe"}).value();
    groups.ask(file::SetDocument{"safe", {file::Document::Kind::Encryption, "AES256"}}).value();
    EXPECT_EQ(ended(default_key(*files, "safe")).value().kind(), Kind::Master);
    EXPECT_EQ(groups.refusal(file::Rename{path, {"safe", "k"}}), Refusal::WouldStayPlain);
    cipher.set_master_keys({});
    EXPECT_EQ(ended(default_key(*files, "safe")).error().why, Refusal::NoMasterKey);
}

TEST_F(EncryptedFiles, OnlyTheKeyOfAClientHidesDigests) {
    const std::string md5(16, 'm');
    EXPECT_EQ(new_key().masked_md5(md5), md5);
    EXPECT_EQ(new_key().conceal("checksum"), "checksum");
    encryption = {Kind::Customer, kOwnKey};
    const DataKey key = new_key();
    EXPECT_EQ(key.masked_md5(md5).size(), md5.size());
    EXPECT_NE(key.masked_md5(md5), new_key().masked_md5(md5));
    EXPECT_FALSE(key.conceal("checksum").contains("checksum"));
    EXPECT_EQ(key.reveal(key.conceal("checksum")), "checksum");
    EXPECT_EQ(new_key().reveal(key.conceal("checksum")), "");
}

}  // namespace
}  // namespace asterias::edge::data_key_test
