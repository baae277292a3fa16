// Payloads of DUMP, in the form of Redis 7.0; some are recorded from a real one.
#include "wire/rdb/dump.h"

#include <gtest/gtest.h>

#include "base/prng.h"

namespace asterias::rdb {
namespace {

constexpr size_t kMost = 1024 * 1024;

const std::string kBad = "bad value", kWrong = "wrong checksum";

Bytes dump_string(std::string_view value) {
    DumpBuilder out(Type::String);
    out.add({.value = value});
    return out.payload();
}

// The values of all elements.
std::string restored(std::string_view payload) {
    const auto dump = Dump::open(payload);
    if (!dump) return dump.error().code == Errc::Corrupt ? kWrong : kBad;
    std::string values;
    const auto read = dump->read(kMost, [&](const Element& element) {
        values += element.value;
        return true;
    });
    return read ? values : kBad;
}

// `body` with a footer that is right.
std::string sealed(std::string body, char version = 10) {
    body += {version, '\0'};
    uint64_t crc = crc64(body);
    body.append(reinterpret_cast<const char*>(&crc), sizeof crc);
    return body;
}

TEST(RdbDump, TheChecksumIsThatOfRedis) {
    EXPECT_EQ(crc64("123456789"), 0xe9c6d914c4b8d9caull);
    EXPECT_EQ(crc64(""), 0u);
}

// A value of the module ReJSON-RL with one string.
std::string document_dump(char version, const std::string& data) {
    return sealed(std::string("\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c") + version + '\x05' +
                  static_cast<char>(data.size()) + data + '\0');
}

TEST(RdbDump, DocumentsAreWrittenAsTextAndReadAsTextOrCbor) {
    using std::string_literals::operator""s;
    DumpBuilder out(Type::Json);
    out.add({.value = "[1]"});
    EXPECT_EQ(out.payload().view(), document_dump(3, "[1]"));
    EXPECT_EQ(restored(document_dump(3, "[1]")), "[1]");
    EXPECT_EQ(Dump::open(document_dump(0, "[1]"))->type, Type::Module);
    const auto of_cbor = [](const std::string& cbor) { return restored(document_dump(4, cbor)); };
    EXPECT_EQ(of_cbor("\xa2\x61\n\x84\x19\x01\x00\x20\xf9\x3e\x00\xf6\x61z\xf5"s),
              R"({"\n":[256,-1,1.5,null],"z":true})");
    EXPECT_EQ(of_cbor("\xd8\x4d\x44\xff\xff\x00\x01"s), "[-1,256]");
    EXPECT_EQ(of_cbor("\xd8\x54\x44\xcd\x34\x00\xc0"s), "[0.3,-2.0]");
    EXPECT_EQ(of_cbor("\xd8\x55\x44\x9a\x99\x99\x3e"s), "[0.3]");
    EXPECT_EQ(of_cbor("\xda\x00\x01\x00\x00\x42\x9a\x3e"s), "[0.3]");
    for (const std::string& wrong :
         {""s, "\x82\x01"s, "\x01\x01"s, "\xa1\x01\x01"s, "\x61\xff"s, "\xf9\x7c\x00"s})
        EXPECT_EQ(of_cbor(wrong), kBad);
}

TEST(RdbDump, StringsAndNumbersAreDumpedByteForByteAsRedisDoes) {
    using std::string_view_literals::operator""sv;
    EXPECT_EQ(dump_string("ohmytext").view(),
              "\x00\x08ohmytext\n\x00\xb6]\xeb\xe1\x8c\x03\xed\x88"sv);
    EXPECT_EQ(dump_string("123").view(), "\x00\xc0{\n\x00H\xe2S\xe1\x00zg\xb9"sv);
    EXPECT_EQ(dump_string("-129").view(), "\x00\xc1\x7f\xff\n\x00\x17`\x82(T\x80\x84\x80"sv);
    EXPECT_EQ(dump_string("70000").view(),
              "\x00\xc2p\x11\x01\x00\n\x00\x01\xa4\x08\xfe\x95\x30\x95\xa5"sv);
    EXPECT_EQ(dump_string("12345678901").view(),
              "\x00\x0b"
              "12345678901\n\x00\x30NR\xd7'\x17\x65\x10"sv);
}

TEST(RdbDump, WhatIsDumpedIsRestored) {
    Prng prng(3);
    for (const size_t size : {0, 1, 63, 64, 16'383, 16'384, 100'000}) {
        std::string value(size, ' ');
        for (char& c : value)
            c = static_cast<char>(prng.below(256));
        EXPECT_EQ(restored(dump_string(value).view()), value) << size;
    }
    for (const char* number : {"0", "-1", "127", "128", "-128", "-129", "32767", "32768",
                               "2147483647", "2147483648", "-2147483648", "-0", "01"})
        EXPECT_EQ(restored(dump_string(number).view()), number);
}

TEST(RdbDump, WhatRedisCompressedIsRestored) {
    using std::string_view_literals::operator""sv;
    std::string repeated = "a10";
    for (int i = 0; i < 21; ++i)
        repeated += "abc";
    EXPECT_EQ(restored("\x00\xc3\r@B\x05"
                       "a10abc\xe0\x31\x02\x01"
                       "bc\n\x00\xceZ\x04+\x9e\xc0\xeb\x05"sv),
              repeated);
}

TEST(RdbDump, DamageIsRefusedWhereverItIs) {
    const std::string good = dump_string("some text that is long enough").str();
    for (size_t i = 0; i < good.size(); ++i) {
        std::string bad = good;
        bad[i] = static_cast<char>(bad[i] ^ 0x10);
        EXPECT_EQ(restored(bad), kWrong) << i;
        EXPECT_EQ(restored(good.substr(0, i)), kWrong) << i;
    }
}

TEST(RdbDump, StringsOfLaterVersionsAreRestored) {
    const std::string dump = dump_string("as ever").str(), body = dump.substr(0, dump.size() - 10);
    for (const char version : {'\x06', '\x0b', '\x0c', '\x50'})
        EXPECT_EQ(restored(sealed(body, version)), "as ever") << int{version};
}

TEST(RdbDump, WhatIsSealedAndMakesNoSenseIsRefused) {
    using std::string_literals::operator""s;
    const std::pair<std::string, const char*> cases[] = {
        {"\0\3ab"s, "shorter than it says"},
        {"\0\1ab"s, "longer than it says"},
        {"\0\304a"s, "no such encoding"},
        {"\x00\x82"s, "no such length"},
        {""s, "empty"},
        {"\x10\x0a\x0a\0\0\0\1\0\x81x\2\xff"s, "a field without a value"},
        {"\x14\x0a\x0a\0\0\0\2\0\x81x\2\xff"s, "a wrong count"},
        {"\3\1\1m\xfd"s, "a score that is no number"},
        {"\x00\x81\xff\xff\xff\xff\xff\xff\xff\xff"s, "the largest length"},
        // These have the form {compressed length}{length}{bytes}.
        {"\0\xc3\3\4\x20\0\1"s, "a reference before the beginning"},
        {"\0\xc3\5\4\0a\xe0\x10\0"s, "too much"},
        {"\0\xc3\2\4\0a"s, "too little"},
        {"\0\xc3\2\xbf\xff\0a"s, "nothing is allocated for what cannot be"},
        {"\0\xc3\5\5\0a\x40\0\0"s, "a byte behind the end"}};
    for (const auto& [body, why] : cases)
        EXPECT_EQ(restored(sealed(body)), kBad) << why;
    EXPECT_EQ(restored(sealed("\x14\x0a\x0a\0\0\0\1\0\x81x\2\xff"s)), "") << "a set needs no value";
    EXPECT_EQ(restored(sealed("\0\xc3\4\5\0a\x40\0"s)), "aaaaa");
}

TEST(RdbDump, RandomBytesUnderARightSealDoNoHarm) {
    Prng prng(11);
    for (int round = 0; round < 20'000; ++round) {
        std::string body("\0\xc3", 2);
        for (size_t n = prng.below(40); n > 0; --n)
            body.push_back(static_cast<char>(prng.below(prng.chance(0.5) ? 256 : 32)));
        EXPECT_LE(restored(sealed(body)).size(), kMost);
    }
}

TEST(RdbDump, NoChecksumIsAWrongOne) {
    std::string body("\x00\x00\x0a\x00", 4);
    EXPECT_EQ(restored(sealed(body.substr(0, 2))), "");
    EXPECT_EQ(restored(body + std::string(8, '\0')), kWrong);
}

}  // namespace
}  // namespace asterias::rdb
