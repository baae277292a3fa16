#include "core/site/roles.h"

#include <array>

#include <gtest/gtest.h>

#include "base/prng.h"

namespace asterias::site {
namespace {

using enum Phase;

constexpr WallTime kNow{1'000'000};

// Two sites, between which every Role that a site has ever had may arrive at any time.
class Pair {
public:
    Pair() {
        sites[0].secret = "secret";
        sites[1] = standby_of({.invitation = "token"}, "secret", {});
        for (const size_t i : {0u, 1u})
            sent[i].push_back(sites[i].role);
    }

    void set(size_t i, const Result<State>& next) {
        if (!next) return;
        sites[i] = decode_state(encode(*next)).value();
        if (sent[i].back() != sites[i].role) sent[i].push_back(sites[i].role);
    }
    void work(size_t i, const Role& began) { set(i, after_work(sites[i], began, {})); }
    // Ends all faults, and lets the sites run until nothing changes.
    void settle() {
        for (int round = 0; round < 20; ++round)
            for (const size_t i : {0u, 1u}) {
                set(i, after_greeting(sites[i], sites[1 - i].role, true));
                work(i, sites[i].role);
            }
    }
    void step(Prng& prng, bool may_force) {
        const size_t i = prng.below(2);
        const auto any_of = [&](const std::vector<Role>& all) {
            return prng.below(2) == 0 ? all.back() : all[prng.below(all.size())];
        };
        const uint64_t what = prng.below(40);
        if (what < 20) set(i, after_greeting(sites[i], any_of(sent[1 - i]), prng.below(2) == 0));
        if (what >= 20 && what < 32) work(i, any_of(sent[i]));
        if (what >= 32 && what < 35) set(i, with_switch_wanted(sites[i]));
        if (what == 35) set(i, with_switch_cancelled(sites[i]));
        if (what == 36) set(i, called_off(sites[i], any_of(sent[i]), "late"));
        if (what == 37 && may_force) set(i, promoted_by_force(sites[i]));
        if (what > 37) set(i, following_anew(sites[i]));
    }
    // Its groups may be open.
    bool may_write(size_t i) const {
        const Phase phase = sites[i].role.phase;
        return phase <= Closing || phase == Reopening || phase == Fencing || phase == Promoting;
    }
    std::array<Phase, 2> phases() const { return {sites[0].role.phase, sites[1].role.phase}; }

    std::array<State, 2> sites;
    std::array<std::vector<Role>, 2> sent;
};

TEST(SiteRoles, APlannedSwitchExchangesTheRoles) {
    Pair pair;
    pair.set(1, with_switch_wanted(pair.sites[1]));
    pair.settle();
    EXPECT_EQ(pair.phases(), (std::array{Following, Serving}));
    pair.set(0, with_switch_wanted(pair.sites[0]));
    pair.settle();
    EXPECT_EQ(pair.phases(), (std::array{Serving, Following}));
    EXPECT_EQ(pair.sites[1].role.epoch, 2u);
}

TEST(SiteRoles, AStandbyIsNotPromotedBeforeItHasTheLastWrite) {
    Pair pair;
    pair.set(1, with_switch_wanted(pair.sites[1]));
    const Role handed_over{.phase = HandedOver, .attempt = 1};
    EXPECT_EQ(after_greeting(pair.sites[1], handed_over, false).role.phase, Following);
    EXPECT_EQ(after_greeting(pair.sites[1], handed_over, true).role.phase, Promoting);
}

TEST(SiteRoles, ForceEndsAPlannedPromotionThatWaits) {
    Pair pair;
    pair.set(1, with_switch_wanted(pair.sites[1]));
    pair.sites[0].role = {.phase = HandedOver, .attempt = 1};
    pair.set(1, after_greeting(pair.sites[1], pair.sites[0].role, true));
    pair.set(1, promoted_by_force(pair.sites[1]));
    EXPECT_TRUE(pair.sites[1].role.was_forced);
    pair.settle();
    EXPECT_EQ(pair.phases(), (std::array{Fenced, Serving}));
    EXPECT_EQ(pair.sites[1].role.epoch, 1u);
}

TEST(SiteRoles, WithoutForceAtMostOneSiteWritesInAnyOrderOfEvents) {
    uint64_t switches = 0;
    for (uint64_t seed = 1; seed <= 100; ++seed) {
        Prng prng(seed);
        Pair pair;
        for (int i = 0; i < 400; ++i) {
            pair.step(prng, false);
            ASSERT_FALSE(pair.may_write(0) && pair.may_write(1)) << "seed " << seed;
        }
        pair.settle();
        auto phases = pair.phases();
        std::ranges::sort(phases);
        ASSERT_EQ(phases, (std::array{Serving, Following})) << "seed " << seed;
        switches += pair.sites[0].role.epoch;
    }
    EXPECT_GT(switches, 10u);
}

TEST(SiteRoles, IfBothSitesMayWriteThePromotedOneKnowsIt) {
    for (uint64_t seed = 1; seed <= 100; ++seed) {
        Prng prng(seed);
        Pair pair;
        for (int i = 0; i < 400; ++i) {
            pair.step(prng, true);
            ASSERT_TRUE(!pair.may_write(0) || !pair.may_write(1) || pair.sites[0].peer_may_write ||
                        pair.sites[1].peer_may_write)
                << "seed " << seed;
        }
        pair.settle();
        ASSERT_EQ(std::ranges::count(pair.phases(), Serving), 1) << "seed " << seed;
        ASSERT_FALSE(pair.sites[0].peer_may_write || pair.sites[1].peer_may_write);
    }
}

TEST(SiteRoles, AnInvitationAdmitsOneStandbyUntilItExpires) {
    const State invited = with_invitation({}, "token", kNow).value();
    EXPECT_FALSE(admitted(invited, "first", "other", kNow));
    EXPECT_FALSE(admitted(invited, "", "", kNow));
    const WallTime late{kNow.micros + (kInvitationLife + seconds(1)) / microseconds(1)};
    EXPECT_FALSE(admitted(invited, "first", "token", late));
    const State paired = admitted(invited, "first", "token", kNow).value();
    EXPECT_TRUE(admitted(paired, "first", "", late));
    EXPECT_FALSE(admitted(paired, "second", "token", kNow));
    EXPECT_FALSE(with_invitation(paired, "again", kNow));
    EXPECT_TRUE(encode(without_peer(paired, false).value()).empty());
}

TEST(SiteToken, SurvivesLineBreaksAndNoOtherChange) {
    const std::string text = text_of({"token", {{"10.0.0.1:8080"}, true, "PEM"}});
    EXPECT_EQ(read_token(text.substr(0, 20) + "\n " + text.substr(20)).value().primary.authority,
              "PEM");
    EXPECT_FALSE(read_token(text.substr(0, text.size() - 4)));
    EXPECT_FALSE(read_token("http://10.0.0.1:8080"));
}

TEST(SiteReply, CarriesTheCodeOfAnError) {
    const auto reply = decode_reply(encode_reply(fail(Errc::NotFound, "gap")));
    EXPECT_EQ(reply.value().error().code, Errc::NotFound);
    EXPECT_FALSE(decode_reply(Bytes::literal("404 Not Found")));
}

}  // namespace
}  // namespace asterias::site
