#include <gtest/gtest.h>

#include "base/prng.h"
#include "core/recovery/plan.h"
#include "core/store/facet.h"
#include "core/store/lease.h"
#include "facet/all/kv_test_store.h"
#include "facet/etcd/leases.h"
#include "facet/etcd/operations.h"

namespace asterias::etcd {
namespace {

const Bytes kAll = Bytes::literal({"\0", 1});

class EtcdStore : public testing::Test {
protected:
    template <Message Response = Empty>
    Answered<Response> ask(Step step, const auto& request, Effect effect = Effect::Grows) {
        auto found = stepped_in(state_.run(command_of(step, effect, encode(request))));
        const auto stepped = TRY(std::move(found.value()));
        revision_ = stepped.revision;
        return decode<Response>(stepped.message, SIZE_MAX).value();
    }
    void put(const std::string& key, const std::string& value, int64_t lease = 0) {
        ASSERT_TRUE(ask(Step::Put, PutRequest{Bytes::copy(key), Bytes::copy(value), lease}));
    }
    std::string keys_at(int64_t revision, const Bytes& key = kAll, const Bytes& end = kAll) {
        const auto found =
            ask<RangeResponse>(Step::Range, RangeRequest{key, end, 0, revision}, Effect::Reads);
        if (!found) return found.error().message;
        std::string text;
        for (const KeyValue& one : found->kvs)
            text += one.key.str() + "=" + one.value.str() + " ";
        return text;
    }
    Changes changes_from(Position from, bool is_live = false) {
        return ask<Changes>(Step::Changes, ChangesRequest{from, {KeyRange()}, true, is_live})
            .value();
    }
    bool has_timer(const Bytes& name) const { return state_.has_timer(name.view()); }
    // Fires a timer, as the leader does when the timer expires.
    void ring(const Bytes& name) { state_.run(kv::timer_command(kv::Facet::Etcd, name)); }
    void sweep() {
        while (has_timer(Bytes::literal(kSweepTimer)))
            ring(Bytes::literal(kSweepTimer));
    }
    void recover() {
        state_.index = (state_.index / recovery::kIndexJump + 2) * recovery::kIndexJump;
    }
    size_t records() const { return state_.state.size(); }
    int64_t revision() const { return revision_; }

private:
    kv::Store state_;
    int64_t revision_ = 0;
};

using Model = std::map<std::string, std::string>;

std::string shown(const Model& keys, const std::string& only = "") {
    std::string text;
    for (const auto& [key, value] : keys)
        if (only.empty() || key == only) text += key + "=" + value + " ";
    return text;
}

TEST_F(EtcdStore, EveryKeptRevisionReadsAsItWasAlsoInTheMiddleOfASweep) {
    Prng random(7);
    std::vector<Model> history(2);  // indexed by revision
    int64_t compacted = 1;
    const auto name = [&] { return std::string(1 + random.next() % 2, "abcd"[random.next() % 4]); };
    for (int i = 0; i < 700; ++i) {
        Model now = history.back();
        const uint64_t choice = random.next() % 20;
        if (const std::string key = name(); choice < 10) {
            put(key, now[key] = std::to_string(i));
        } else if (const std::string end = name(); choice < 15) {
            ASSERT_TRUE(
                ask(Step::DeleteRange, DeleteRangeRequest{Bytes::copy(key), Bytes::copy(end)}));
            std::erase_if(now, [&](auto& one) { return one.first >= key && one.first < end; });
        } else if (choice == 15 && compacted < revision()) {
            compacted += 1 + static_cast<int64_t>(random.next() >> 1) % (revision() - compacted);
            ASSERT_TRUE(ask(Step::Compact, CompactionRequest{compacted}));
        } else {
            ring(Bytes::literal(kSweepTimer));
        }
        if (now != history.back()) history.push_back(now);
        const int64_t newest = std::ssize(history) - 1;
        const int64_t at =
            compacted + static_cast<int64_t>(random.next() >> 1) % (newest - compacted + 1);
        const Model& then = history[static_cast<size_t>(at)];
        ASSERT_EQ(keys_at(at), shown(then)) << i;
        const std::string key = name();
        ASSERT_EQ(keys_at(at, Bytes::copy(key), {}), shown(then, key)) << i;
        ASSERT_EQ(revision(), newest);
        Model replayed = then;
        for (const Change& change : changes_from(position_of(at + 1)).changes) {
            const auto& [type, kv, before] = change.event;
            ASSERT_EQ(before ? before->value.str() : "", replayed[kv.key.str()]);
            replayed[kv.key.str()] = kv.value.str();
            if (type == Event::Type::Delete) replayed.erase(kv.key.str());
        }
        ASSERT_EQ(replayed, now) << i;
    }
    EXPECT_EQ(keys_at(compacted - 1), kCompacted.text);
    EXPECT_EQ(keys_at(revision() + 1), kFutureRevision.text);
}

TEST_F(EtcdStore, CompactionLeavesOnlyWhatExists) {
    put("stays", "x");
    const size_t before = records();
    for (int i = 0; i < 4200; ++i)
        put("k" + std::to_string(i % 600), "value");
    ASSERT_TRUE(
        ask(Step::DeleteRange, DeleteRangeRequest{Bytes::literal("k"), Bytes::literal("l")}));
    ASSERT_TRUE(ask(Step::Compact, CompactionRequest{revision()}));
    sweep();
    put("stays", "y");
    ASSERT_TRUE(ask(Step::Compact, CompactionRequest{revision()}));
    sweep();
    EXPECT_EQ(records(), before);
    EXPECT_EQ(ask<Size>(Step::Size, Empty())->bytes, 6);
}

TEST_F(EtcdStore, ALiveWatchReadsWhatWasJustCompacted) {
    put("a", "1");
    put("a", "2");
    ASSERT_TRUE(ask(Step::Compact, CompactionRequest{3}));
    EXPECT_EQ(changes_from(position_of(2)).compacted, 3);
    EXPECT_EQ(changes_from(position_of(2), true).changes.size(), 2u);
    sweep();
    EXPECT_EQ(changes_from(position_of(2), true).compacted, 3);
    EXPECT_EQ(changes_from(position_of(3)).changes.size(), 1u);
}

TEST_F(EtcdStore, ASortWithALimitSeesAllKeysAndOneRevisionIsReadWhole) {
    for (int i = 0; i < 2500; ++i)
        put(std::to_string(i), "");
    const auto newest = ask<RangeResponse>(
        Step::Range,
        RangeRequest{kAll, kAll, 1, 0, RangeRequest::Order::Descend, RangeRequest::Target::Create});
    EXPECT_EQ(newest->kvs.at(0).key.view(), "2499");
    EXPECT_EQ(newest->count, 2500);
    EXPECT_TRUE(newest->more);
    EXPECT_EQ(changes_from(0).until, position_of(2 + 1024));
    ASSERT_TRUE(ask(Step::DeleteRange, DeleteRangeRequest{kAll, kAll}));
    EXPECT_EQ(changes_from(position_of(revision())).changes.size(), 2500u);
}

TEST_F(EtcdStore, ALeaseWithManyKeysEndsInSeveralRevisions) {
    ASSERT_TRUE(ask(Step::Grant, LeaseOrder{-5, 60}));
    for (int i = 0; i < 100; ++i)
        put(std::to_string(i) + std::string(60'000, 'k'), "", -5);
    put("free", "", -5);
    put("free", "");
    EXPECT_EQ(ask(Step::Revoke, LeaseOrder{.id = -5, .user = kAll, .is_only_own = true}).error(),
              kPermissionDenied.status());
    ASSERT_TRUE(ask(Step::Revoke, LeaseOrder{-5}));
    EXPECT_EQ(ask(Step::Put, PutRequest{kAll, {}, -5}).error(), kLeaseNotFound.status());
    ASSERT_TRUE(has_timer(timer_name(-5)));
    ring(timer_name(-5));
    EXPECT_FALSE(has_timer(timer_name(-5)));
    EXPECT_EQ(keys_at(0), "free= ");
}

TEST_F(EtcdStore, ARefusedStepWritesNothing) {
    EXPECT_EQ(ask(Step::Put, PutRequest{kAll}, Effect::Reads).error().code, Code::Internal);
    EXPECT_EQ(ask(Step::Put, PutRequest{}).error(), kEmptyKey.status());
    EXPECT_EQ(records(), 0u);
}

TEST_F(EtcdStore, EachRecoveryJumpsOnceAndCancelsEvenAWatchThatIsUpToDate) {
    put("k", "1");
    put("k", "2");
    const int64_t before = revision();
    recover();
    EXPECT_EQ(changes_from(position_of(before + 1), true).compacted, before + kRevisionJump);
    recover();  // a second recovery may lose the writes made after the first
    EXPECT_EQ(keys_at(0), "k=2 ");
    EXPECT_EQ(revision(), before + 2 * kRevisionJump);
    put("k", "3");
    EXPECT_EQ(keys_at(before), kCompacted.status().message);
    EXPECT_EQ(keys_at(before + 2 * kRevisionJump), "k=2 ");
    EXPECT_EQ(revision(), before + 2 * kRevisionJump + 1);
    EXPECT_EQ(changes_from(position_of(revision())).changes.size(), 1u);
    sweep();
    EXPECT_EQ(ask<Size>(Step::Size, Empty(), Effect::Reads)->bytes, 4);
}

}  // namespace
}  // namespace asterias::etcd
