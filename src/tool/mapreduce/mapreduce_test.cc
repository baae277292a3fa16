#include <algorithm>
#include <map>
#include <ranges>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "tool/mapreduce/job.h"
#include "tool/mapreduce/sorter.h"

namespace asterias::mapreduce {
namespace {

using Lines = std::vector<std::string>;

std::string random_text(Prng& chance, std::string_view letters, size_t most) {
    std::string text(chance.below(most + 1), ' ');
    for (char& letter : text)
        letter = letters[chance.below(letters.size())];
    return text;
}

std::string drained(Source source) {
    std::string all;
    for (auto piece = source().value(); !piece.empty(); piece = source().value())
        all += piece;
    return all;
}

Lines lines_in(std::string_view text) {
    Lines lines;
    for (; !text.empty(); text.remove_prefix(lines.back().size() + 1))
        lines.emplace_back(text.substr(0, text.find('\n')));
    return lines;
}

bool in_model_order(std::string_view first, std::string_view second) {
    return std::pair(key_of(first), first) < std::pair(key_of(second), second);
}

TEST(Lines, RangesThatTouchHaveEachLineOnce) {
    Prng chance(1);
    for (int round = 0; round < 3000; ++round) {
        const std::string text = random_text(chance, round % 2 ? "ab\r\n" : "abcdefghij\n", 60);
        std::string expected = text + (text.empty() || text.ends_with('\n') ? "" : "\n"), found;
        for (size_t at = 0; (at = expected.find("\r\n", at)) != std::string::npos; ++at)
            expected.erase(at, 1);
        std::ranges::replace(expected, '\r', '\n');
        const auto read = [&](uint64_t offset, size_t) -> Result<std::string_view> {
            return std::string_view(text).substr(offset, 1 + chance.below(9));
        };
        for (uint64_t begin = 0, end = 0; begin < text.size(); begin = end) {
            end = std::min<uint64_t>(text.size(), begin + 1 + chance.below(12));
            found += drained(lines_of_text(with_plain_newlines(text_in_range(read, {begin, end}))));
        }
        ASSERT_EQ(found, expected) << round;
    }
}

TEST(Lines, AnEndlessLineMeetsItsLimit) {
    LineBuffer buffer;
    EXPECT_TRUE(buffer.add(std::string(kLineBytesMax, 'x')));
    EXPECT_TRUE(buffer.add("x").error().context.contains("mapreduce-line-bytes-max"));
}

TEST(Sorter, SpillsAndMergesAsAModelSorts) {
    Prng chance(2);
    for (int round = 0; round < 40; ++round) {
        const auto partitions = static_cast<uint32_t>(1 + chance.below(4));
        const std::string_view letters("a\t\0\x01\xff", 2 + round % 4);
        std::string text;
        for (int i = 0; i < 3000; ++i)
            text += std::string(round % 3 * 7, 'k') +
                    random_text(chance, letters, i % 1000 == 0 ? 100'000 : 1 + round % 12) + "\n";
        Sorter sorter(1024 << round % 8);
        Scratch scratch(testing::TempDir());
        std::vector<std::vector<mapreduce::Run>> runs(partitions);
        for (std::string_view rest = text; !rest.empty();) {
            rest = sorter.add(rest);
            const auto spilled = sorter.spill(scratch, partitions).value();
            for (size_t i = 0; i < partitions; ++i)
                runs[i].push_back(spilled[i]);
        }
        Lines all, expected = lines_in(text);
        std::map<std::string, size_t> partition_of;
        for (size_t i = 0; i < partitions; ++i) {
            Scratch spare(testing::TempDir());
            const Lines lines = lines_in(drained(merge(runs[i], spare, 2 + round % 5).value()));
            ASSERT_TRUE(std::ranges::is_sorted(lines, in_model_order)) << round;
            for (const std::string& line : lines)
                ASSERT_EQ(partition_of.emplace(key_of(line), i).first->second, i);
            all.insert(all.end(), lines.begin(), lines.end());
        }
        std::ranges::sort(all);
        std::ranges::sort(expected);
        ASSERT_TRUE(all == expected) << round;
    }
}

TEST(Sorter, AFrequentLineTakesNoMoreRoom) {
    std::string text;
    for (int i = 0; i < 200'000; ++i)
        text += "the\t1\n";
    Sorter sorter(4096);
    EXPECT_TRUE(sorter.add(text).empty());
    Scratch scratch(testing::TempDir());
    const auto runs = sorter.spill(scratch, 1).value();
    EXPECT_LT(scratch.size(), 20U);
    EXPECT_TRUE(drained(merge(runs, scratch).value()) == text);
}

TEST(Location, ReadsWhatPeopleType) {
    EXPECT_EQ(location_of("S3://logs/a").value().text(), "files:logs/a");
    EXPECT_EQ(location_of("Topic:orders").value().kind, Location::Kind::Topic);
    EXPECT_EQ(location_of("./topic:orders").value().kind, Location::Kind::Local);
    for (const char* wrong : {"", "files:", "hdfs://host/a"})
        EXPECT_FALSE(location_of(wrong)) << wrong;
}

}  // namespace
}  // namespace asterias::mapreduce
