// What no client can see or wait for. tests/protocols/zookeeper compares the answers with
// ZooKeeper's.
#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/all/kv_test_store.h"
#include "facet/zookeeper/calls.h"
#include "facet/zookeeper/head.h"

namespace asterias::zookeeper {
namespace {

struct TreeTest : testing::Test {
    template <typename Result>
    Result call(Call which, const auto& argument) {
        return kv::answer_in<Result>(store.run(command_of(which, argument))).value();
    }
    Attached attach(int64_t id = 0, int64_t last_zxid = 0) {
        return call<Attached>(Call::Attach, Attach{id, Bytes::literal("secret"), 4000, last_zxid});
    }
    Served serve(const std::vector<Request>& requests) {
        Part part{own.session, own.attachment};
        for (const Request& request : requests)
            part.packets.push_back(Bytes::copy(packet_of(request)).suffix(kLengthBytes));
        return call<Report>(Call::Write, Batch{{part}}).parts.at(0);
    }
    Code ask(Op op, const std::string& path, CreateMode mode = {}, int64_t ttl_ms = -1) {
        const Request request{.op = op,
                              .path = Bytes::copy(path),
                              .mode = std::to_underlying(mode),
                              .number = ttl_ms};
        return serve({request}).answers.at(0).code;
    }
    // Runs the timer of the lease, and returns false if it has none.
    bool lapse(const std::string& lease) {
        if (!store.state.contains(kv::data_key({}, kv::kLeaseDatabase, lease))) return false;
        store.run(kv::timer_command(kv::Facet::ZooKeeper, Bytes::copy(lease)));
        return true;
    }
    Changes changes(int64_t after) { return call<Changes>(Call::Changes, ChangesRequest{after}); }
    SubtreeStep measure(const std::string& path) {
        SubtreeStep sum;
        for (SubtreeStep step{.has_more = true}; step.has_more; sum.nodes += step.nodes)
            step = call<SubtreeStep>(Call::Measure, Subtree{path, step.next});
        return sum;
    }

    kv::Store store;
    Attached own = attach();
};

TEST_F(TreeTest, AContainerGoesOnlyAfterItsLastChild) {
    ask(Op::CreateContainer, "/c", CreateMode::Container);
    EXPECT_FALSE(lapse("/c"));
    for (const Op op : {Op::Create, Op::Delete, Op::Create})
        ask(op, "/c/a");
    EXPECT_TRUE(lapse("/c"));
    EXPECT_FALSE(lapse("/c"));
    EXPECT_EQ(ask(Op::Delete, "/c/a"), Code::Ok);
    EXPECT_TRUE(lapse("/c"));
    EXPECT_EQ(ask(Op::Exists, "/c"), Code::NoNode);
}

TEST_F(TreeTest, ATimeToLiveCountsFromTheLastChange) {
    ask(Op::CreateTtl, "/t", CreateMode::Ttl, 100);
    store.now_ms += 60;
    ask(Op::SetData, "/t");
    for (const Code expected : {Code::Ok, Code::NoNode}) {
        store.now_ms += 60;
        EXPECT_TRUE(lapse("/t"));
        EXPECT_EQ(ask(Op::Exists, "/t"), expected);
    }
}

TEST_F(TreeTest, AnEarlierConnectionOfASessionWritesNothing) {
    const Attached later = attach(own.session);
    EXPECT_FALSE(serve({{.op = Op::Create, .path = Bytes::literal("/late")}}).is_attached);
    own = later;
    EXPECT_EQ(ask(Op::Exists, "/late"), Code::NoNode);
}

TEST_F(TreeTest, ASessionEndsIfItsHistoryIsLost) {
    EXPECT_EQ(attach(own.session, own.attachment + 1).session, 0);
    own = attach();
    ++store.era;
    EXPECT_EQ(attach(own.session).session, 0);
    EXPECT_GT(attach().session, own.session + 1'000'000'000);
    EXPECT_TRUE(changes(own.logged).is_lost);
}

TEST(Zxids, EachIsExactAsADoubleAndNoJumpGoesBack) {
    constexpr int64_t kIn2027Ms = 1'800'000'000'000, kIn2080Ms = 3'480'000'000'000;
    for (const int64_t start : {int64_t{0}, kWideZxid + 1}) {
        Head head{.zxid = start};
        for (const int64_t now_ms : {kIn2027Ms, kIn2027Ms, int64_t{0}, kIn2080Ms}) {
            const int64_t before = head.zxid;
            head.jump(now_ms);
            EXPECT_GT(head.zxid, before + 1'000'000);
            EXPECT_EQ(head.zxid < kWideZxid, start == 0);
            for (const int64_t zxid : {head.zxid, next_zxid(head.zxid)})
                EXPECT_EQ(static_cast<int64_t>(static_cast<double>(zxid)), zxid);
        }
    }
    EXPECT_EQ(next_zxid(kWideZxid - 2), kWideZxid - 1);
}

TEST(Zxids, ASecondRestoreOfABackupPassesTheWritesOfTheFirst) {
    constexpr int64_t kNowMs = 1'800'000'000'000;
    Head saved;
    saved.jump(kNowMs);
    Head first = saved, second = saved;
    first.jump(kNowMs + 1000);
    second.jump(kNowMs + 2000);
    EXPECT_GT(second.zxid, first.zxid + 1'000'000);
}

TEST_F(TreeTest, ARefusedLoginFreesALockOnlyWhenItsLeaseEnds) {
    ask(Op::Create, "/lock", CreateMode::Ephemeral);
    const Attached earlier = std::exchange(own, attach(own.session));
    for (const int64_t refused : {earlier.attachment, own.attachment}) {
        EXPECT_TRUE(serve({}).is_attached);
        call<Attached>(Call::Attach, Attach{.session = own.session, .refused = refused});
    }
    EXPECT_EQ(attach(own.session).session, 0);
    EXPECT_EQ(measure("/lock").nodes, 1U);
    EXPECT_TRUE(lapse(lease_of(own.session)));
    EXPECT_EQ(measure("/lock").nodes, 0U);
}

TEST_F(TreeTest, ALargeSessionEndsInStepsAndOldEventsAreForgotten) {
    ask(Op::Create, "/e");
    for (size_t i = 0; i <= kDeletedTogetherMax; ++i)
        ask(Op::Create, "/e/", CreateMode::EphemeralSequential);
    EXPECT_EQ(measure("/e").nodes, kDeletedTogetherMax + 2);
    const int64_t oldest = changes(0).logged - kChangeRecordsMax;
    EXPECT_TRUE(changes(oldest - 1).is_lost);
    EXPECT_EQ(members::decode<ChangeRecord>(changes(oldest).records.at(0)).value().number,
              oldest + 1);
    for (const uint64_t left : {2U, 1U}) {
        EXPECT_TRUE(lapse(lease_of(own.session)));
        EXPECT_EQ(attach(own.session).session, 0);
        EXPECT_EQ(measure("/e").nodes, left);
    }
    EXPECT_FALSE(lapse(lease_of(own.session)));
}

TEST_F(TreeTest, RandomBatchesLeaveNoRecordBehind) {
    const auto records = [this] { return std::ssize(store.state) - changes(0).logged; };
    const int64_t before = records();
    Prng random(1);
    const auto draw = [&random] {
        constexpr Op kOps[] = {Op::CreateTtl, Op::Delete, Op::SetData};
        std::string path = "/top";
        for (uint64_t depth = random.between(1, 3); depth > 0; --depth)
            path += random.chance(0.5) ? "/a" : "/a-";
        const auto mode = static_cast<int32_t>(random.below(6));
        return Request{.op = kOps[random.below(3)],
                       .path = Bytes::copy(path),
                       .data = Bytes::copy(std::string(random.below(3) * 200, 'x')),
                       .mode = mode,
                       .number = CreateMode{mode} == CreateMode::Ttl ? 9 : -1};
    };
    for (int round = 0; round < 30; ++round) {
        ask(Op::Create, "/top");
        for (int i = 0; i < 20; ++i)
            serve({draw(), draw(), {.op = Op::Multi, .parts = {draw(), draw()}}, draw()});
        const uint64_t nodes = measure("/top").nodes;
        ASSERT_EQ(call<SubtreeStep>(Call::Erase, Subtree{"/top"}).nodes, nodes);
        ASSERT_EQ(records(), before);
        lapse(lease_of(own.session));
        own = attach();
    }
}

}  // namespace
}  // namespace asterias::zookeeper
