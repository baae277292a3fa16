// Strings in pieces, against a plain string.
#include "facet/string/text.h"

#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/all/kv_test_store.h"

namespace asterias::kv {
namespace {

// Lengths and offsets at the ends of pieces, and between them.
size_t drawn_size(Prng& prng) {
    return prng.below(4) * kPieceBytes +
           (prng.chance(0.5) ? prng.below(3) : prng.below(kPieceBytes));
}

TEST(Pieces, FollowAString) {
    Prng prng(1);
    Store store;
    std::string model;
    for (int step = 0; step < 1000; ++step) {
        std::string text(std::max<size_t>(1, drawn_size(prng)), 0);
        for (size_t i = 0; i < text.size(); i += 7)
            text[i] = static_cast<char>(i / 3 + step);
        const auto at = static_cast<int64_t>(2 * drawn_size(prng));
        if (step == 0 || prng.chance(0.3)) {
            store.run(Store::make(Op::Set, {"k"}, {text}));
            model = text;
        } else if (prng.chance(0.5)) {
            model += text;
            ASSERT_EQ(store.run(Store::make(Op::Append, {"k"}, {text})).integer, std::ssize(model));
        } else {
            store.run(Store::make(Op::SetRange, {"k"}, {text}, 0, at));
            model.resize(std::max(model.size(), at + text.size()));
            model.replace(at, text.size(), text);
        }
        ASSERT_TRUE(store.run(Store::make(Op::Get, {"k"})).text.view() == model) << step;
        ASSERT_EQ(store.run(Store::make(Op::StrLen, {"k"})).integer, std::ssize(model));
        const auto from = static_cast<int64_t>(prng.below(model.size()));
        const Reply part = store.run(Store::make(Op::GetRange, {"k"}, {}, 0, from, from + at));
        ASSERT_TRUE(part.text.view() == model.substr(from, at + 1)) << step;
    }
}

TEST(Pieces, ACommandWritesWhatItTouches) {
    Store store;
    const std::string large(100 * kPieceBytes, 'v');
    for (int i = 0; i < 3; ++i)
        store.run(Store::make(Op::Set, {"k"}, {large}));
    EXPECT_EQ(store.state.size(), 102u) << "the key, the root and the pieces, once";
    for (const Command& command :
         {Store::make(Op::Append, {"k"}, {"x"}), Store::make(Op::SetRange, {"k"}, {"v"}, 0, 70'000),
          Store::make(Op::ExpireAt, {"k"}, {}, 0, 9000), Store::make(Op::Rename, {"k", "other"})}) {
        store.run(command);
        EXPECT_LE(store.last_writes, 3u);
    }
    store.run(Store::make(Op::Copy, {"other", "copy"}));
    EXPECT_TRUE(store.run(Store::make(Op::MGet, {"k", "copy"})).items[1].text.view() ==
                large + "x");
    EXPECT_EQ(store.run(Store::make(Op::IncrBy, {"copy"})), Reply::error(kNotInteger));
}

TEST(Pieces, ALongStringOfTheFirstReleaseIsConvertedWhenItIsWritten) {
    Store store;
    const Bytes key = data_key({}, 0, "k");
    const std::string large(3 * kPieceBytes, 'v');
    store.state[key] = encode(Record{.value = Bytes::copy(large)});
    EXPECT_EQ(shown(store.run(Store::make(Op::GetRange, {"k"}, {}, 0, 20'000, 20'001))), "vv");
    store.run(Store::make(Op::Append, {"k"}, {"x"}));
    EXPECT_LT(store.state[key].size(), 100u);
    EXPECT_TRUE(store.run(Store::make(Op::Get, {"k"})).text.view() == large + "x");
}

}  // namespace
}  // namespace asterias::kv
