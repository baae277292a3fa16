// Compares the positions, ranks and ranges of a RankIndex with a sorted map, while the index grows
// and shrinks through all of its levels.
#include "core/collection/rank_index.h"

#include <gtest/gtest.h>

#include "base/prng.h"
#include "core/store/command.h"

namespace asterias::kv {
namespace {

// A collection whose record is stored after each change, as it is after a command.
class Subject {
public:
    template <typename Change>
    void change(Change change) {
        const std::vector<const Record*> records{record_ ? &*record_ : nullptr};
        MapView view(state);
        Layer elements(view);
        Allowance allowance;
        Run run(command_, KeyspaceId(1), keys_, records, context_, allowance, elements);
        Collection collection(run, 0, Type::List);
        if (!collection.is_spread()) collection.spread();
        wire::Reader in = collection.content();
        RankIndex order(collection, Space::Elements, in);
        change(order);
        wire::Writer out;
        order.write(out);
        collection.store(out.view());
        record_ = decode_record(run.writes.back().record).value();
        std::vector<Write> writes;
        elements.move_to(writes);
        for (auto& write : writes)
            write.record.empty() ? void(state.erase(write.key))
                                 : void(state[write.key] = write.record);
        context_.revision = context_.revision.next();
    }

    std::map<Bytes, Bytes> state;

private:
    const Command command_;
    const std::vector<Bytes> keys_{data_key(KeyspaceId(1), 0, "list")};
    Context context_{1, HybridTime(1), Revision(1)};
    std::optional<Record> record_;
};

void compare(RankIndex& order, const std::map<std::string, std::string>& model, Prng& prng) {
    ASSERT_EQ(order.size(), model.size());
    if (model.empty()) return;
    const size_t place = prng.below(model.size());
    const auto it = std::next(model.begin(), static_cast<std::ptrdiff_t>(place));
    EXPECT_EQ(order.rank(it->first), place);
    auto expected = it;
    for (const Pair& pair : order.at(place, prng.below(40) + 1)) {
        ASSERT_NE(expected, model.end());
        EXPECT_EQ(pair.key.view(), expected->first);
        EXPECT_EQ(pair.value.view(), expected->second);
        ++expected;
    }
    const auto last = order.range("", "", 1, Direction::Down);
    ASSERT_EQ(last.size(), 1u);
    EXPECT_EQ(last[0].key.view(), model.rbegin()->first);
    const auto first = order.range("", "", 1, Direction::Up);
    EXPECT_EQ(first[0].key.view(), model.begin()->first);
    const auto below = order.range("", it->first, 3, Direction::Down);
    for (size_t i = 0; i < below.size(); ++i)
        EXPECT_EQ(below[i].key.view(), std::prev(it, static_cast<std::ptrdiff_t>(i) + 1)->first);
    EXPECT_EQ(below.size(), std::min<size_t>(place, 3));
}

// Erases a run of adjacent elements, at a random position or at either end.
void erase_neighbours(RankIndex& order, std::map<std::string, std::string>& model, Prng& prng) {
    const size_t count = std::min<size_t>(prng.below(700), model.size() - 1);
    size_t place = prng.chance(0.5) ? prng.below(model.size() - count + 1) : 0;
    if (place == 0 && prng.chance(0.5)) place = model.size() - count;
    order.erase(order.at(place, count));
    const auto first = std::next(model.begin(), static_cast<std::ptrdiff_t>(place));
    model.erase(first, std::next(first, static_cast<std::ptrdiff_t>(count)));
    order.tighten();
    EXPECT_TRUE(order.surely_within(model.begin()->first, model.rbegin()->first + '\0'));
}

// Grows the index to `most` elements and shrinks it to a few, twice. `draw` generates a key.
template <typename Draw>
void run(uint64_t seed, size_t most, Draw draw) {
    Prng prng(seed);
    Subject subject;
    std::map<std::string, std::string> model;
    for (int round = 0; round < 2; ++round) {
        for (const bool grows : {true, false}) {
            const size_t wanted = grows ? most : prng.below(most / 10) + 1;
            while (grows ? model.size() < wanted : model.size() > wanted)
                subject.change([&](RankIndex& order) {
                    for (int i = 0; i < 500; ++i) {
                        if (grows || prng.chance(0.2)) {
                            const std::string key = draw(prng), value = std::to_string(i);
                            if (!model.emplace(key, value).second) continue;
                            order.insert(key, Bytes::copy(value));
                        } else if (model.size() > 1) {
                            // Erases at either end, as a queue does, or at a random position.
                            auto at = prng.chance(0.5) ? model.begin() : std::prev(model.end());
                            if (prng.chance(0.3)) at = model.lower_bound(draw(prng));
                            if (at == model.end()) continue;
                            order.erase(at->first);
                            model.erase(at);
                        }
                    }
                    if (!grows) erase_neighbours(order, model, prng);
                    compare(order, model, prng);
                });
        }
    }
}

TEST(RankIndex, FindsPlacesLikeASortedMap) {
    for (uint64_t seed = 1; seed <= 2; ++seed)
        run(seed, 4'000, [](Prng& prng) { return std::to_string(prng.next()); });
}

// The search in a node compares eight bytes at once, also beyond the end of a short key.
TEST(RankIndex, FindsKeysThatAreShortOrBeginAlike) {
    for (const size_t common : {0u, 5u, 8u, 124u})
        run(common, 4'000, [common](Prng& prng) {
            std::string key(common, 'k');
            for (uint64_t n = prng.between(1, 10); n > 0; --n)
                key += "\x00\x01\x20\xFE"[prng.below(4)];
            return key;
        });
}

TEST(RankIndex, GrowsAtItsEnds) {
    uint64_t left = uint64_t{1} << 40, right = left;
    run(7, 26'000, [&](Prng& prng) { return std::to_string(prng.chance(0.5) ? --left : ++right); });
}

// Changes a small index one element at a time, so that unsettled ends are emptied and split.
TEST(RankIndex, KnowsEveryPlaceWhileItsEndsMove) {
    Prng prng(3);
    Subject subject;
    std::map<std::string, std::string> model;
    uint64_t left = uint64_t{1} << 40, right = left;
    for (int burst = 0; burst < 600; ++burst) {
        const bool grows = model.size() < prng.below(200), at_left = prng.chance(0.5);
        for (uint64_t n = prng.below(60); n > 0 && (grows || !model.empty()); --n)
            subject.change([&](RankIndex& order) {
                if (grows) {
                    const std::string key = std::to_string(at_left ? --left : ++right);
                    model.emplace(key, "v");
                    order.insert(key, Bytes::literal("v"));
                } else {
                    const auto at = at_left ? model.begin() : std::prev(model.end());
                    order.erase(at->first);
                    model.erase(at);
                }
                compare(order, model, prng);
            });
        ASSERT_FALSE(HasFailure()) << burst;
    }
}

TEST(RankIndex, IsFilledAtOnce) {
    for (const size_t size : {1u, 48u, 49u, 20'000u}) {
        Prng prng(size);
        Subject subject;
        std::map<std::string, std::string> model;
        while (model.size() < size)
            model.emplace(std::to_string(prng.next()), "v");
        subject.change([&](RankIndex& order) {
            std::vector<Pair> elements;
            elements.reserve(model.size());
            for (const auto& [key, value] : model)
                elements.push_back({Bytes::copy(key), Bytes::copy(value)});
            order.fill(elements);
        });
        for (int i = 0; i < 20; ++i)
            subject.change([&](RankIndex& order) {
                compare(order, model, prng);
                for (int k = 0; k < 30; ++k) {
                    const std::string key = std::to_string(prng.next());
                    model.emplace(key, "v");
                    order.insert(key, Bytes::literal("v"));
                }
                if (i % 4 == 3) erase_neighbours(order, model, prng);
            });
    }
}

}  // namespace
}  // namespace asterias::kv
