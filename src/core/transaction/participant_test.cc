#include "core/transaction/participant.h"

#include <gtest/gtest.h>

#include "core/store/command.h"

namespace asterias::txn {
namespace {

using What = Step::What;
constexpr GroupId kGroup{3}, kOther{4};
constexpr KeyspaceId kKeyspace{2};
constexpr Id kId{NodeId(1), ShardId(0), Incarnation(1), 7};

class ParticipantTest : public testing::Test {
protected:
    kv::Evaluation logged(const Step& step, const kv::Command& command, kv::Evaluation evaluation) {
        EXPECT_EQ(step_of(command).value(), step);
        conclude(ledger, step, command, false, evaluation);
        for (const kv::Write& write : evaluation.writes)
            if (write.key[0] == static_cast<uint8_t>(kv::Space::Prepared))
                EXPECT_TRUE(ledger.note(write));
        return evaluation;
    }
    kv::Evaluation take(const Step& step) {
        const kv::Context context{1, HybridTime(5), kv::revision_of(LogIndex(9), 0), nullptr,
                                  kGroup};
        return logged(step, command_of(step), evaluate(ledger, step, kKeyspace, context));
    }
    // Logs the step together with a batch that deletes `key`.
    kv::Evaluation take_part(const Step& step) {
        return logged(step, command_of(step, {{.op = kv::Op::Del, .keys = {key}}}),
                      {kv::Reply::list(), {deletion}});
    }

    Ledger ledger{kGroup};
    const Bytes key = Bytes::literal("k");
    const kv::Write deletion{kv::data_key(kKeyspace, 0, "k"), {}};
};

TEST_F(ParticipantTest, APreparedPartLocksItsKeysAndIsInstalledOnce) {
    EXPECT_EQ(take_part({.what = What::Prepare, .id = kId, .anchor = kOther}).writes.size(), 1u);
    EXPECT_TRUE(ledger.locks(key));
    EXPECT_FALSE(ledger.locks(Bytes::literal("other")));
    const Step resolve{.what = What::Resolve, .id = kId, .commits = true};
    EXPECT_EQ(take(resolve).writes.front(), deletion);
    EXPECT_TRUE(ledger.is_empty());
    EXPECT_TRUE(take(resolve).writes.empty());
}

TEST_F(ParticipantTest, AnAbortedPartLeavesNothingAndTakesNoStage) {
    take_part({.what = What::Prepare, .id = kId, .anchor = kOther});
    EXPECT_EQ(take({.what = What::Resolve, .id = kId}).writes,
              std::vector{ledger.drop_intent(kId)});
    EXPECT_TRUE(is_error(take({.what = What::Stage, .id = kId, .data = encode_effects({})}).reply,
                         kAborted));
}

TEST_F(ParticipantTest, WhatWasSettledAsAbortedNeverCommits) {
    EXPECT_EQ(take({.what = What::Settle, .id = kId}).reply, kv::Reply::number(0));
    const kv::Evaluation late =
        take_part({.what = What::Commit, .id = kId, .participants = {kOther}});
    EXPECT_TRUE(is_error(late.reply, kAborted));
    EXPECT_TRUE(late.writes.empty());
    Id next = kId;
    ++next.number;
    EXPECT_EQ(take({.what = What::Commit, .id = next}).reply, kv::Reply::ok());
}

TEST_F(ParticipantTest, ADecisionStaysUntilItIsForgotten) {
    EXPECT_EQ(take_part({.what = What::Commit, .id = kId, .participants = {kOther}}).writes.front(),
              deletion);
    EXPECT_EQ(take({.what = What::Settle, .id = kId}).reply, kv::Reply::number(1));
    EXPECT_EQ(decode_unfinished(encode(ledger.unfinished())).value().at(0).participants,
              std::vector{kOther});
    take({.what = What::Forget, .forgotten = {kId}});
    EXPECT_TRUE(ledger.is_empty());
}

TEST_F(ParticipantTest, AStagedCollectionGetsAnIdOfThisGroup) {
    take_part({.what = What::Prepare, .id = kId, .anchor = kOther});
    const auto root = [](KeyspaceId keyspace, const Bytes& id) {
        return kv::element_prefix(kv::Space::Elements, kv::data_key(keyspace, 0, "k"), id.view());
    };
    const kv::Evaluation made{{},
                              {{root(kAnyKeyspace, kv::collection_id({}, {}, 2)), kv::kPresent}}};
    take({.what = What::Stage, .id = kId, .data = encode_effects(made)});
    EXPECT_EQ(take({.what = What::Resolve, .id = kId, .commits = true}).writes.front().key,
              root(kKeyspace, kv::collection_id(kGroup, kv::revision_of(LogIndex(9), 0), 2)));
}

class OptimisticTest : public ParticipantTest {
protected:
    kv::Context at(int64_t now_ms) {
        return {now_ms, HybridTime(5), kv::revision_of(LogIndex(9), 0), nullptr, kGroup, &view};
    }
    void store(const kv::Record& record) { state[deletion.key] = kv::encode(record); }
    // Reads the key, and returns the Prepare that deletes it.
    Step read_at(int64_t now_ms) {
        const Bytes own = kv::data_key(kAnyKeyspace, 0, "k");
        const Bytes wanted = encode(std::vector{Wanted{own}});
        const Seen seen{{{wanted, fetch(wanted, kKeyspace, at(now_ms)).text}}};
        return {.id = kId,
                .anchor = kOther,
                .data = encode_effects({{}, {{own, {}}}}),
                .seen = encode(seen, now_ms)};
    }
    bool is_refused(const Step& step, int64_t now_ms) {
        return is_error(evaluate_optimistic(step, kKeyspace, at(now_ms)).reply, kLocked);
    }

    std::map<Bytes, Bytes> state;
    kv::MapView view{state};
};

TEST_F(OptimisticTest, OneStepLocksTheKeysAndStagesTheWrites) {
    store({.value = key});
    const Step step = read_at(10);
    logged(step, command_of(step, {{.op = kv::Op::Exists, .keys = {key}}}),
           evaluate_optimistic(step, kKeyspace, at(20)));
    EXPECT_TRUE(ledger.locks(key));
    EXPECT_EQ(take({.what = What::Resolve, .id = kId, .commits = true}).writes.front(), deletion);
}

TEST_F(OptimisticTest, AKeyThatHasComeOrChangedOrGoneIsAConflict) {
    const Step absent = read_at(10);
    store({.value = key});
    EXPECT_TRUE(is_refused(absent, 10));
    const Step present = read_at(10);
    store({.value = Bytes::literal("the same version")});
    EXPECT_TRUE(is_refused(present, 10));
    state.clear();
    EXPECT_TRUE(is_refused(present, 10));
    EXPECT_FALSE(is_refused(absent, 10));
}

TEST_F(OptimisticTest, AKeyOrAFieldThatHasExpiredMeanwhileIsAConflict) {
    store({.expiry_ms = 15, .value = key});
    EXPECT_FALSE(is_refused(read_at(10), 14));
    EXPECT_TRUE(is_refused(read_at(10), 16));
    EXPECT_FALSE(is_refused(read_at(16), 20));
    store({.type = kv::Type::Hash, .value = key, .fields_due_ms = 15});
    EXPECT_FALSE(is_refused(read_at(10), 14));
    EXPECT_TRUE(is_refused(read_at(10), 16));
}

}  // namespace
}  // namespace asterias::txn
