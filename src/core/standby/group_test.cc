#include <gtest/gtest.h>

#include "core/catalogue/changes.h"
#include "core/recovery/jumps.h"
#include "core/session/effects.h"
#include "core/standby/model_group.h"
#include "core/standby/orders.h"
#include "core/store/items.h"
#include "core/transaction/ledger.h"

namespace asterias::standby::group_test {
namespace {

using Writes = std::vector<kv::Write>;

constexpr GroupId kGroup{2}, kAnchor{3};
constexpr KeyspaceId kKeyspace{1};
const txn::Id kId{NodeId(1), ShardId(0), Incarnation(1), 7};

kv::Write put(std::string_view key, std::string_view value) {
    return {kv::data_key(kKeyspace, 0, key), kv::encode(kv::Record{.value = Bytes::copy(value)})};
}

kv::Write put(const catalogue::Boundary& boundary) {
    return {catalogue::boundary_key(kGroup), catalogue::encode(boundary)};
}

// The entries follow `after` without a hole.
stream::Run run_of(LogIndex after, const std::vector<Writes>& entries) {
    stream::Run run{kGroup, after, after};
    for (const Writes& writes : entries) {
        run.through = run.through.next();
        run.effects.push_back(
            {run.through, session::encode(session::Effects{.sessions = {}, .writes = writes})});
    }
    return run;
}

// It begins as a whole copy of a group that had the key `a` at entry 100.
struct Standby : ModelGroup {
    Report report = take({.verb = Verb::Follow}).value();

    Standby() {
        copy({put("a", "1")}, LogIndex(100));
        show();
    }
    void stage(std::vector<Order> orders) {
        for (Order& order : orders) {
            order.batch = report.progress.staged + 1;
            report = take(order).value();
        }
    }
    void copy(const Writes& rows, LogIndex at) {
        stream::Slice slice{at};
        for (const kv::Write& row : rows)
            slice.rows.push_back({row.key, row.record});
        stage(orders_for(Cursor{.after = at, .is_copying = true}, std::move(slice)));
    }
    void receive(const std::vector<Writes>& entries) {
        const Cursor cursor = report.progress.cursor;
        stage(orders_for(cursor, run_of(cursor.after, entries), LogIndex(UINT64_MAX)).value());
    }
    void show() {
        report = take({.verb = Verb::Hide}).value();
        const Order apply{.verb = Verb::Apply,
                          .batch = report.progress.staged,
                          .position = report.progress.cursor.after};
        do
            report = take(apply).value();
        while (report.progress.applied < apply.batch);
    }
    void promote(LogIndex position, bool is_forced) {
        report =
            take({.verb = Verb::Promote, .position = position, .is_forced = is_forced}).value();
    }
    std::string get(std::string_view key) const {
        const auto found = state.find(kv::data_key(kKeyspace, 0, key));
        return found == state.end() ? "" : kv::decode_record(found->second)->value.str();
    }
    size_t rows_in(kv::Space space) const {
        return static_cast<size_t>(std::ranges::count_if(
            state, [space](const auto& row) { return row.first[0] == std::to_underlying(space); }));
    }
};

TEST(StandbyGroup, StagedWritesAreInvisibleUntilTheyAreApplied) {
    Standby g;
    g.receive({{put("a", "2")}, {put("b", "2")}});
    EXPECT_EQ(g.get("a"), "1");
    EXPECT_TRUE(g.report.progress.cursor.is_at(LogIndex(102)));
    EXPECT_FALSE(g.take({.verb = Verb::Apply, .batch = 2})) << "it still serves reads";
    g.show();
    EXPECT_EQ(g.get("a") + g.get("b"), "22");
    EXPECT_EQ(g.report.state, RoleState::Follows);
    EXPECT_EQ(g.rows_in(kv::Space::Tracked), 1u) << "only the progress is left";
}

TEST(StandbyGroup, APromotionDropsWhatIsOnlyStaged) {
    Standby g;
    g.receive({{put("a", "2")}});
    g.copy({put("b", "3")}, LogIndex(900));
    g.promote(LogIndex(100), true);
    EXPECT_EQ(g.get("a") + g.get("b"), "1");
    EXPECT_EQ(g.rows_in(kv::Space::Tracked), 0u);
    EXPECT_TRUE(g.boundary().role.takes_writes());
}

TEST(StandbyGroup, ANewCopyReplacesAllRows) {
    Standby g;
    g.receive({{put("c", "2"), put({.generation = 3, .since = 3, .fenced = {"cart"}})}});
    g.show();
    g.copy({put("b", "3")}, LogIndex(900));
    g.show();
    EXPECT_EQ(g.get("a") + g.get("b") + g.get("c"), "3");
    EXPECT_TRUE(g.boundary().fenced.empty());
}

TEST(StandbyGroup, ALongRunBecomesSeveralBatchesAndOnlyTheLastAdvances) {
    Writes many;
    for (size_t i = 0; i < 2 * kBatchWrites + 1; ++i)
        many.push_back(put(std::to_string(i), "x"));
    const Cursor cursor{LogIndex(100), LogIndex(100)};
    const auto orders = orders_for(cursor, run_of(cursor.after, {many, many, many}), LogIndex(102));
    ASSERT_EQ(orders.value().size(), 3u);
    EXPECT_FALSE(orders->front().cursor.is_at(LogIndex(100)));
    EXPECT_EQ(orders->front().cursor.after, LogIndex(100));
    EXPECT_TRUE(orders->back().cursor.is_at(LogIndex(102)));
    Standby g;
    g.stage(*orders);
    g.show();
    EXPECT_EQ(g.rows_in(kv::Space::Data), many.size() + 1);
}

TEST(StandbyGroup, AnIntentIsAppliedOnlyWithItsDecision) {
    Standby g;
    const txn::Ledger ledger(kGroup);
    const Bytes effects = txn::encode_effects({kv::Reply::ok(), {put("a", "2")}});
    g.receive({{ledger.put(kId, {kAnchor, false, {Bytes::literal("a")}, effects})}});
    g.show();
    EXPECT_EQ(g.rows_in(kv::Space::Prepared), 0u) << "it would lock the key";
    ASSERT_EQ(g.report.progress.intents.size(), 1u);
    const Prepared intent = g.report.progress.intents[0];
    EXPECT_EQ(intent.anchor, kAnchor);
    EXPECT_EQ(g.report.state, RoleState::Applies);
    EXPECT_EQ(g.take({.verb = Verb::Settle})->state, RoleState::Follows);
    EXPECT_EQ(g.get("a"), "1");

    g.receive({{ledger.put_decision(kId, {kGroup})}});
    g.show();
    EXPECT_EQ(g.report.progress.decisions, std::vector{intent.id});
    EXPECT_TRUE(g.take({.verb = Verb::Settle, .committed = {intent.id}})->progress.intents.empty());
    EXPECT_EQ(g.get("a"), "2");

    g.receive({{put("a", "2"), ledger.drop_intent(kId)}, {ledger.drop_decision(kId)}});
    g.show();
    EXPECT_EQ(g.report.state, RoleState::Follows);
    EXPECT_TRUE(g.report.progress.decisions.empty());
}

TEST(StandbyGroup, RevisionsStayAboveThePrimarysAndJumpOnlyByForce) {
    for (const bool is_forced : {false, true}) {
        Standby g;
        const catalogue::Role of_primary{.entry_offset = 5000};
        g.receive({{put({.fenced = {}, .role = of_primary})}});
        g.show();
        const kv::Revision newest = of_primary.revision_of(LogIndex(101), kv::kRevisionsMax - 1);
        EXPECT_GT(g.next_revision(), newest);
        g.promote(LogIndex(101), is_forced);
        EXPECT_GT(g.next_revision(), newest);
        EXPECT_EQ(recovery::jumps_between(newest, g.next_revision()) > 0, is_forced);
        const catalogue::Boundary promoted = g.boundary();
        g.promote(LogIndex(101), is_forced);
        EXPECT_EQ(g.boundary(), promoted);
    }
}

TEST(StandbyGroup, APromotionRestartsAMove) {
    Standby target, source;
    target.receive({{put({.closed = true,
                          .fenced = {},
                          .filling = {3, false, {{kAnchor, Bytes::literal("far")}}}})}});
    source.receive({{put({.fenced = {}, .tracked = {"*"}, .tracked_since = LogIndex(90)})}});
    for (Standby* g : {&target, &source}) {
        g->show();
        g->promote(LogIndex(101), false);
    }
    EXPECT_EQ(target.get("a"), "");
    EXPECT_EQ(target.boundary().filling, (catalogue::Filling{.attempt = 3}));
    EXPECT_EQ(source.get("a"), "1");
    EXPECT_EQ(source.boundary().tracked_since, source.last);
}

TEST(StandbyGroup, OnlyAClosedGroupGoesOnWithoutACopy) {
    const Order follow{.verb = Verb::Follow, .pairing = 4, .position = LogIndex(7)};
    ModelGroup closed, open;
    closed.take({.verb = Verb::Close});
    EXPECT_TRUE(closed.take(follow)->progress.cursor.is_at(LogIndex(7)));
    EXPECT_EQ(closed.take(follow)->state, RoleState::Follows);
    EXPECT_EQ(open.take(follow)->state, RoleState::Copies);
    EXPECT_EQ(closed.take({.verb = Verb::Follow, .pairing = 5})->state, RoleState::Copies);
}

TEST(StandbyGroup, LateAndRepeatedOrdersAreRefused) {
    Standby g;
    const Cursor cursor = g.report.progress.cursor;
    Order order = orders_for(cursor, run_of(cursor.after, {{put("a", "2")}}), LogIndex(101))->at(0);
    order.batch = 2;
    EXPECT_TRUE(g.take(order));
    EXPECT_FALSE(g.take(order));
    EXPECT_TRUE(g.take({.verb = Verb::Promote, .epoch = 1}));
    EXPECT_FALSE(g.take({.verb = Verb::Follow}));
    EXPECT_TRUE(g.boundary().role.takes_writes());
}

TEST(StandbyGroup, WritesOutsideTheGroupOrMalformedOnesAreNotStaged) {
    const Bytes own = kv::data_prefix(kKeyspace);
    for (const kv::Write& write :
         Writes{{kv::data_key(KeyspaceId(2), 0, "a"), put("a", "2").record},
                {own, {}, kv::after_prefix(kv::data_prefix(KeyspaceId(2)))},
                {put("a", "2").key, Bytes::literal("no record")},
                {catalogue::boundary_key(kGroup), Bytes::literal("no boundary")},
                {kv::meta_key(kGroup, "applied"), Bytes::literal("x")},
                {catalogue::change_key(kKeyspace, LogIndex(1)), Bytes::literal("x")}}) {
        Standby g;
        wire::Writer out;
        kv::write_writes(out, {write});
        EXPECT_FALSE(g.take({.verb = Verb::Stage, .batch = 2, .writes = out.take()}));
    }
}

}  // namespace
}  // namespace asterias::standby::group_test
