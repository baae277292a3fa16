// Tests RDB files from real servers, both intact and damaged. tests/cli/test_import_export.py
// compares their content with Redis.
#include "wire/rdb/file.h"

#include <cmath>
#include <fstream>
#include <map>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "wire/rdb/output.h"

namespace asterias::rdb {
namespace {

using namespace std::string_literals;
using Elements = std::vector<std::tuple<std::string, std::string, double, int64_t>>;
using Content = std::map<std::string, std::tuple<uint64_t, Type, int64_t, Elements>>;

std::string recorded(const std::string& server) {
    std::ifstream file(ASTERIAS_TESTDATA "/" + server + ".rdb", std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
}

// Returns the file's content, without the keys that have a string longer than `bytes_max`.
Result<Content> content_of(std::string_view bytes, size_t piece = 4096,
                           size_t bytes_max = 1 << 20) {
    const auto source = [&] {
        const std::string_view next = bytes.substr(0, piece);
        bytes.remove_prefix(next.size());
        return next;
    };
    FileReader file{Input(source, bytes_max)};
    for (Content content;;) {
        const auto key = TRY(file.next());
        if (!key) return content;
        Elements elements;
        const bool whole = TRY(file.value([&](const Element& e) {
            elements.emplace_back(e.name, e.value, e.score, e.deadline_ms);
            return true;
        }));
        if (key->type != Type::List) std::ranges::sort(elements);
        if (whole) content[key->name] = {key->database, key->type, key->deadline_ms, elements};
    }
}

std::string error_of(std::string_view bytes) {
    const auto content = content_of(bytes);
    return content ? "" : content.error().context;
}

TEST(RdbFile, TheEncodingsOfAllServersGiveTheSameContentInPiecesOfAnySize) {
    const Content newest = content_of(recorded("redis-8.8")).value();
    for (const char* server : {"redis-6.2", "redis-8.8", "valkey-9.1"}) {
        Content content = content_of(recorded(server), 1).value();
        if (server == "redis-6.2"s)  // this version has no field expiry
            std::erase_if(content, [](const auto& key) { return key.first.starts_with("fields"); });
        EXPECT_GT(content.size(), 12u);
        EXPECT_EQ(content.erase("stream"), 1u);  // only Redis 8.8 ran all the stream commands
        for (const auto& [key, value] : content)
            EXPECT_TRUE(value == newest.at(key)) << server << " " << key;
    }
}

TEST(RdbFile, ATruncatedOrChangedFileIsRefused) {
    Prng prng(5);
    for (const char* server : {"redis-6.2", "redis-8.8", "valkey-9.1"}) {
        const std::string good = recorded(server);
        for (size_t back = 1; back + 9 < good.size();
             back += 1 + prng.below(std::min<size_t>(back, 80))) {
            const size_t at = good.size() - back;
            EXPECT_EQ(error_of(good.substr(0, at)),
                      "truncated: it ends after " + std::to_string(at) + " bytes");
            std::string bad = good;
            bad[at] = static_cast<char>(bad[at] ^ 1 << prng.below(8));
            EXPECT_NE(error_of(bad), "") << server << " " << at;
        }
    }
}

TEST(RdbFile, ALongStringCostsOnlyItsKey) {
    const Content content = content_of(recorded("redis-8.8"), 4096, 10'000).value();
    EXPECT_FALSE(content.contains("long"));
    EXPECT_EQ(content.at("text"), content_of(recorded("redis-8.8"))->at("text"));
}

TEST(RdbFile, WhatIsWrittenIsRead) {
    for (const Encoding encoding : {Encoding::HashDeadlines, Encoding::HashDeadlinesValkey}) {
        wire::Writer out;
        write_header(out, version_for(encoding));
        write_database(out, 70);
        write_key(out, "12", encoding, 99);
        write_head(out, encoding, 2, Width::Fixed);
        write_element(out, encoding, {"", "007"});
        write_element(out, encoding, {"f", "", 0, int64_t{1} << 42});
        out.u8(0xff).u64(crc64(out.view()));
        const Elements fields = {{"", "007", 0, 0}, {"f", "", 0, int64_t{1} << 42}};
        EXPECT_EQ(content_of(out.view()).value(), (Content{{"12", {70, Type::Hash, 99, fields}}}));
    }
}

TEST(RdbFile, HintsAreSkippedAndAChecksumMayBeAbsent) {
    const std::string key =
        "\xfd\2\0\0\0\xf8\5\xf9\xff\3\1z\2\1m\0031.5\1n\xff\xff"s + std::string(8, 0);
    const Elements members = {{"m", "", 1.5, 0}, {"n", "", -HUGE_VAL, 0}};
    for (const auto& begin :
         {"REDIS0013\xf4\1\2\3\xf3\1name\2\7\0\xf7\1\2\2\5\1x\0"s, "VALKEY080\xf3\1j\1\5\6"s})
        EXPECT_EQ(content_of(begin + key).value(),
                  (Content{{"z", {0, Type::SortedSet, 2000, members}}}));
}

TEST(RdbFile, WhatShowsThatThereIsMoreDataIsReported) {
    const auto rest_of = [](const std::string& properties, const std::string& tail) {
        const std::string bytes = "REDIS0010" + properties + "\xff" + std::string(8, 0) + tail;
        FileReader file{Input(bytes)};
        EXPECT_FALSE(file.next().value());
        return file.rest();
    };
    const std::string base = "\372\10aof-base\300", mark(40, 'f');
    EXPECT_TRUE(rest_of(base + '\1', "").is_base);
    EXPECT_FALSE(rest_of(base + '\0', "").is_base);
    EXPECT_FALSE(rest_of("", "").has_tail);
    EXPECT_FALSE(rest_of("", mark).has_tail);
    for (const std::string& tail : {mark + "*", mark.substr(1), "*" + mark.substr(1)})
        EXPECT_TRUE(rest_of("", tail).has_tail) << tail;
}

TEST(RdbFile, OtherFilesAreNamed) {
    EXPECT_EQ(error_of(""), "empty");
    EXPECT_TRUE(error_of("\x1f\x8b\x08").starts_with("compressed"));
    EXPECT_TRUE(error_of("*2\r\n$6\r\nSELECT").contains("AOF"));
    EXPECT_TRUE(error_of("REDIS0000\xff").starts_with("not an RDB file"));
    EXPECT_TRUE(error_of("REDIS0015\x1e").contains("number 30 of RDB version 15"));
    EXPECT_TRUE(error_of("VALKEY080\x18").contains("number 24 of RDB version 80"));
}

}  // namespace
}  // namespace asterias::rdb
