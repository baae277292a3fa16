// Pages change in place, so these tests hold on to what was read and copied from them.
#include <gtest/gtest.h>

#include "base/prng.h"
#include "service/replica/cache/pages.h"

namespace asterias::replica::page_test {
namespace {

using Model = std::map<std::string, std::string>;

const Bytes kFrom = Bytes::literal("a"), kTo = Bytes::literal("b");

std::vector<kv::Pair> all_of(Pages& pages, kv::Direction direction) {
    Pages::Reading reading{kFrom, kTo, SIZE_MAX, direction};
    EXPECT_TRUE(pages.read(reading));
    if (direction == kv::Direction::Down) std::ranges::reverse(reading.found);
    return std::move(reading.found);
}

std::vector<kv::Pair> all_of(const Model& model) {
    std::vector<kv::Pair> pairs;
    for (const auto& [key, value] : model)
        pairs.push_back({Bytes::copy(key), Bytes::copy(value)});
    return pairs;
}

// Many of the keys are equal in their heads, or differ only in zeros at their end.
std::string draw_key(Prng& prng) {
    constexpr char kBytes[] = {'\0', '\1', '\xFF'};
    std::string key(prng.chance(0.5) ? 1 : 29, 'a');
    for (uint64_t n = prng.below(7); n > 0; --n)
        key.push_back(kBytes[prng.below(3)]);
    if (prng.chance(0.002)) key.append(70'000, 'k');
    return key;
}

TEST(Pages, AWriteChangesNoCopyAndNothingThatWasRead) {
    Prng prng(1);
    Pages pages, copy;
    Model model, copied;
    std::vector<std::pair<Bytes, std::string>> held;
    pages.put_nothing(kFrom, kTo, LogIndex(1));
    pages.copy(kFrom.view(), kTo.view(), SIZE_MAX, copy);
    const auto write = [&prng](Pages& to, Model& its_model) {
        const std::string key = draw_key(prng);
        const size_t bytes = prng.chance(0.01) ? 2000 : 20 * prng.below(3);
        const std::string value(bytes, static_cast<char>('a' + prng.below(26)));
        const kv::Write one{Bytes::copy(key), Bytes::copy(value)};
        to.put({&one, 1}, LogIndex(2));
        value.empty() ? void(its_model.erase(key)) : void(its_model[key] = value);
        ASSERT_EQ(to.find(key).value().value.view(), value);
    };
    for (int step = 1; step <= 20'000 && !HasFailure(); ++step) {
        write(pages, model);
        if (step % 40 == 0) write(copy, copied);
        if (step % 25 == 0) {
            const Bytes value = pages.find(draw_key(prng)).value().value;
            held.emplace_back(value, value.str());
        }
        if (step % 1000 != 0) continue;
        for (const auto& [value, then] : std::exchange(held, {}))
            EXPECT_EQ(value.view(), then);
        EXPECT_TRUE(all_of(pages, kv::Direction::Up) == all_of(model));
        EXPECT_TRUE(all_of(copy, kv::Direction::Down) == all_of(copied));
        copy = {};
        pages.copy(kFrom.view(), kTo.view(), SIZE_MAX, copy);
        copied = model;
    }
    pages.forget(kFrom, kTo, SIZE_MAX);
    EXPECT_EQ(pages.bytes(), 0u);
}

TEST(Pages, AWriteDoesNotMoveTheOtherPairsOfItsPage) {
    Pages pages;
    pages.put_nothing(kFrom, kTo, LogIndex(1));
    const auto put = [&pages](int number) {
        const kv::Write one{Bytes::copy("a" + std::to_string(number)), Bytes::literal("value")};
        pages.put({&one, 1}, LogIndex(2));
    };
    put(100);
    int moves = 0;
    for (int number = 101; number < 400; ++number) {
        const Bytes first = pages.find("a100").value().value;
        put(number);
        moves += pages.find("a100").value().value.data() != first.data();
    }
    EXPECT_LT(moves, 20);
}

}  // namespace
}  // namespace asterias::replica::page_test
