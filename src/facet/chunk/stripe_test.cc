#include "facet/chunk/stripe.h"

#include <set>

#include <gtest/gtest.h>

#include "base/checksum/crc32c.h"
#include "base/prng.h"
#include "facet/all/kv_test_store.h"

namespace asterias::chunk::stripe_test {
namespace {

constexpr ChunkAddress kPlace{7, 0};

Bytes chunk_with(std::string_view content) {
    BytesBuilder bytes;
    bytes.append(content);
    return seal(kPlace, std::move(bytes));
}

Stripe stripe_of(uint64_t generation, uint64_t nonce) {
    return {generation,
            8,
            {1, 1},
            {2, 1},
            {{NodeId(1), generation, nonce}, {NodeId(2), generation, nonce}}};
}

kv::Command command_of(Call call, const auto& argument) {
    return kv::typed_call(group(0), call, argument);
}

template <typename Question>
auto items_of(kv::Store& store, const Question& question) {
    const kv::Reply reply = store.run(command_of(Question::kCall, question));
    return kv::answer_in<typename Question::Answer>(reply).value().items;
}

TEST(Stripes, NoUploadedContentPassesForAStripe) {
    const Bytes stored = seal_stripe(kPlace, stripe_of(1, 1));
    EXPECT_EQ(stripe_in(kPlace, stored), stripe_of(1, 1));
    EXPECT_FALSE(unseal(kPlace, stored) || stripe_in({7, 1}, stored));
    EXPECT_FALSE(stripe_in(kPlace, chunk_with(stored.view())));
    EXPECT_FALSE(stripe_in(kPlace, chunk_with(members::encode(stripe_of(1, 1)).view())));
}

TEST(Stripes, TwoStripesOfOneLengthHaveDifferentFingerprints) {
    EXPECT_NE(crc32c(seal_stripe(kPlace, stripe_of(1, 1)).view()),
              crc32c(seal_stripe(kPlace, stripe_of(2, 2)).view()));
}

TEST(Stripes, TheWidestStripeCanBeReadAgain) {
    const Code widest{Code::kDataMost, Code::kParityMost};
    Stripe stripe{UINT64_MAX, kStoredBytesMost, widest, widest};
    for (size_t i = 0; i < widest.width(); ++i)
        stripe.fragments.push_back({NodeId(UINT64_MAX - i), UINT64_MAX, UINT64_MAX, UINT32_MAX});
    EXPECT_EQ(stripe_in(kPlace, seal_stripe(kPlace, stripe)), stripe);
}

TEST(Stripes, AStripeFromBeforeARestoreIsRefused) {
    kv::Store store;
    store.era = 2;
    const kv::Reply reply =
        store.run(command_of(Call::Place, Change{kPlace, 1, 1, stripe_of(1, 1)}));
    EXPECT_TRUE(shown(reply).contains("TRYAGAIN"));
}

// Each row is also left out once. A flip that only raises the generation stays unnoticed.
TEST(Stripes, NoFlippedBitInARowMakesANamedFragmentDead) {
    kv::Store store;
    const Stripe stripe = stripe_of(1, 1);
    store.run(command_of(Call::Place, Change{kPlace, 1, store.era, stripe}));
    store.run(drop(0, {{}, kPlace.blob + 1}));
    const Judge question{{{kPlace, stripe.fragments[0]}}};
    size_t unreadable = 0;
    for (const auto& [key, value] : std::map(store.state)) {
        const bool is_size = address_in_row(Table::Size, key.view()).has_value();
        if (!is_size && !address_in_row(Table::Chunk, key.view())) continue;
        for (size_t bit = 0; bit <= 8 * value.size(); ++bit) {
            std::string flipped = value.str();
            if (bit < 8 * value.size()) flipped[bit / 8] ^= static_cast<char>(1 << bit % 8);
            store.state[key] = Bytes::copy(flipped);
            if (bit == 8 * value.size()) store.state.erase(key);
            const Verdict verdict = items_of(store, question).at(0);
            ASSERT_TRUE(verdict == Verdict::Unreadable || (is_size && verdict == Verdict::Named));
            if (verdict == Verdict::Named) continue;
            ++unreadable;
            const Change raise{kPlace, 2, store.era};
            EXPECT_TRUE(shown(store.run(command_of(Call::Restripe, raise))).contains("CORRUPT"));
            for (const Row& row : items_of(store, ListRows()))
                EXPECT_FALSE(row.is_readable());
        }
        store.state[key] = value;
    }
    EXPECT_GT(unreadable, 100u);
}

// Returns a command that an upload, a mender, a node or the collector might send now.
kv::Command draw_command(kv::Store& store, Prng& prng, Judge& written) {
    const auto rows = items_of(store, ListRows());
    const uint64_t kind = prng.below(20), next = rows.empty() ? 1 : rows[0].generation + 1;
    if (kind == 0) return drop(0, {{kPlace.blob}, prng.below(2) * 100});
    if (kind == 1) return put(kPlace, chunk_with("four"));
    Change change{kPlace, next, store.era};
    if (kind < 6) {
        kv::Command command = command_of(kind < 4 ? Call::Restripe : Call::Unstripe, change);
        command.values.push_back(chunk_with("four"));
        return command;
    }
    Stripe& stripe = change.stripe.emplace(stripe_of(next, prng.next()));
    for (const Fragment& fragment : stripe.fragments)
        written.fragments.push_back({kPlace, fragment});
    if (kind < 12)
        stripe.fragments[0] = written.fragments[prng.below(written.fragments.size())].fragment;
    return command_of(next == 1 ? Call::Place : Call::Restripe, change);
}

// The commands arrive in any order, any number of times, and some name old fragments.
TEST(Stripes, ADeadFragmentIsNeverNamedAgainAndAllDieWithTheirBlob) {
    std::set<Verdict> seen;
    for (uint64_t seed = 1; seed <= 200; ++seed) {
        kv::Store store;
        Prng prng(seed);
        Judge written;
        std::vector<kv::Command> sent;
        std::vector<Fragment> freed;
        for (int step = 0; step < 25; ++step) {
            sent.push_back(draw_command(store, prng, written));
            store.run(prng.below(2) == 0 ? sent.back() : sent[prng.below(sent.size())]);
            for (size_t i = 0; const Verdict verdict : items_of(store, written)) {
                seen.insert(verdict);
                if (verdict == Verdict::Dead) freed.push_back(written.fragments[i].fragment);
                ++i;
            }
            for (const Row& row : items_of(store, ListRows()))
                ASSERT_TRUE(!row.stripe ||
                            std::ranges::find_first_of(freed, row.stripe->fragments) == freed.end())
                    << "seed " << seed;
        }
        store.run(drop(0, {{kPlace.blob}}));
        ASSERT_EQ(items_of(store, written), std::vector(written.fragments.size(), Verdict::Dead));
    }
    EXPECT_EQ(seen.size(), 4u);
}

}  // namespace
}  // namespace asterias::chunk::stripe_test
