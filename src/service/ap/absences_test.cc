#include <gtest/gtest.h>

#include "service/ap/links.h"

namespace asterias::ap {
namespace {

constexpr KeyspaceId kPeerCopy{7};

struct Ticking {
    // Ticks and looks for so long, while the peer is like this.
    void pass(Duration time, Presence presence) {
        for (const Instant end = now + time; now < end;) {
            absences.tick(now += milliseconds(20));
            std::map<KeyspaceId, Presence> absent;
            if (presence != Presence::Up) absent[kPeerCopy] = presence;
            absences.look(now, absent);
        }
    }
    void settle() { pass(kCatchingUp + seconds(1), Presence::Up); }
    bool awaits(Presence presence) const { return absences.is_awaited(now, kPeerCopy, presence); }
    bool may_be_stale() const { return absences.may_be_stale(now, kPeerCopy); }

    Absences absences;
    Instant now;
};

TEST(Absences, AShardThatStartsAwaitsEvenSuspectedNodesForALimitedTime) {
    Ticking shard;
    EXPECT_TRUE(shard.awaits(Presence::Silent));
    EXPECT_FALSE(shard.awaits(Presence::Lost));
    shard.pass(kTryingTime / 2, Presence::Silent);
    EXPECT_TRUE(shard.awaits(Presence::Silent));
    shard.pass(kTryingTime, Presence::Silent);
    EXPECT_FALSE(shard.awaits(Presence::Silent));
}

TEST(Absences, ABrokenConnectionIsAwaitedUntilItsNodeIsSuspectedOrTheTimeIsOver) {
    Ticking shard;
    shard.settle();
    EXPECT_TRUE(shard.awaits(Presence::Unconnected));
    shard.pass(kTryingTime / 2, Presence::Unconnected);
    EXPECT_TRUE(shard.awaits(Presence::Unconnected));
    EXPECT_FALSE(shard.awaits(Presence::Silent));
    shard.pass(kTryingTime, Presence::Unconnected);
    EXPECT_FALSE(shard.awaits(Presence::Unconnected));
}

TEST(Absences, AShardThatWakesTrustsNothingOfBeforeAlsoAheadOfItsFirstTick) {
    Ticking shard;
    shard.settle();
    EXPECT_FALSE(shard.may_be_stale());
    shard.now += seconds(30);
    for (int tick = 0; tick < 2; ++tick) {
        EXPECT_TRUE(shard.awaits(Presence::Silent));
        EXPECT_TRUE(shard.may_be_stale());
        shard.pass(milliseconds(20), Presence::Up);
    }
}

TEST(Absences, ACopyThatReturnsMayBeStaleFromItsFirstMoment) {
    Ticking shard;
    shard.pass(2 * kCatchingUp, Presence::Silent);
    EXPECT_TRUE(shard.may_be_stale());
    shard.pass(kCatchingUp / 2, Presence::Up);
    EXPECT_TRUE(shard.may_be_stale());
    shard.settle();
    EXPECT_FALSE(shard.may_be_stale());
}

}  // namespace
}  // namespace asterias::ap
