#include "facet/consumer/epochs/epochs_test_bench.h"
#include "facet/consumer/going_back.h"

namespace asterias::consumer::epochs::epochs_test {
namespace {

const Partitions kNone, kFirst{{7, 0}}, kSecond{{7, 1}}, kBoth{{7, 0}, {7, 1}};

Beat joining(const std::string& id, const std::string& instance = "") {
    return {.sender = {"g", id, instance, kJoinEpoch}, .rebalance_ms = 9000, .names = Names{"t"}};
}

struct Epochs : testing::Test, EpochBench {
    Epochs() { set_topic("t", 7, 2); }

    Pulse join(const std::string& id, const std::string& instance = "") {
        return send(joining(id, instance)).value();
    }
    Answer<Pulse> pulse(const std::string& id, int32_t epoch,
                        std::optional<Partitions> owned = {}) {
        return send({.sender = {"g", id, "", epoch}, .owned = std::move(owned)});
    }
    std::optional<Refusal> commit(const std::string& id, int32_t epoch) {
        return refusal(Commit{{"g", id, "", epoch}, {{{"t", 0, 7}, 5}}});
    }
    // Lets "a" own both partitions and be told to give up the second to "b". Returns their epochs.
    std::pair<int32_t, int32_t> begin_handover() {
        const int32_t a = join("a").epoch;
        const Pulse b = join("b");
        EXPECT_TRUE(b.assignment == kNone);
        const Pulse told = pulse("a", a).value();
        EXPECT_TRUE(told.epoch == a && told.assignment == kFirst);
        return {a, b.epoch};
    }
    // Makes a stable classic group of one member that has both partitions.
    Sender begin_classic(const std::string& instance = "") {
        Sender sender{"g", "", instance};
        sender.member = call(classic_join(sender, {"t"})).value().member;
        sender.generation = call(AwaitJoin{sender}).value().number;
        call(Assign{sender, {{sender.member, write_assignment({{"t", {0, 1}}})}}}).value();
        return sender;
    }
    // Returns the new share of a classic member.
    Partitions rejoin(Sender& sender, const Partitions& owned) {
        sender.member = call(classic_join(sender, {"t"}, owned)).value().member;
        sender.generation = call(AwaitJoin{sender}).value().number;
        return partitions_of_share(call(AwaitAssignment{sender}).value().bytes);
    }
};

TEST_F(Epochs, APartitionMovesOnlyAfterItsOwnerHasGivenItUp) {
    const auto [a, b] = begin_handover();
    EXPECT_TRUE(pulse("a", a, kBoth)->assignment == kFirst);
    EXPECT_TRUE(pulse("b", b).value().assignment.value_or(kNone).empty());
    EXPECT_EQ(described().phase, Phase::Reconciling);
    EXPECT_EQ(commit("a", a), std::nullopt);

    EXPECT_EQ(pulse("a", a, kFirst)->epoch, b);
    EXPECT_TRUE(pulse("b", b)->assignment == kSecond);
    EXPECT_EQ(described().phase, Phase::Reconciled);
    EXPECT_EQ(commit("a", a), Refusal::StaleEpoch);
    EXPECT_EQ(commit("a", b), std::nullopt);
    EXPECT_FALSE(end_deadline("a"));
}

TEST_F(Epochs, ASteadyHeartbeatWritesNothing) {
    const int32_t epoch = join("a").epoch;
    EXPECT_TRUE(pulse("a", epoch)->assignment == kBoth) << "the member has not confirmed it yet";
    pulse("a", epoch, kBoth).value();
    store.now_ms += 3'600'000;
    EXPECT_FALSE(pulse("a", epoch)->assignment);
    EXPECT_EQ(store.last_writes, 0u);
    Beat full = joining("a");
    full.sender.generation = epoch;
    full.owned = kBoth;
    EXPECT_TRUE(send(full)->assignment == kBoth);
    EXPECT_EQ(store.last_writes, 0u);
}

TEST_F(Epochs, ALostAnswerIsRepeatedAndOtherEpochsAreFenced) {
    const auto [a, b] = begin_handover();
    pulse("a", a, kFirst).value();
    const Pulse again = pulse("a", a, kFirst).value();
    EXPECT_TRUE(again.epoch == b && again.assignment == kFirst);
    EXPECT_EQ(pulse("a", a, kBoth).error(), Refusal::FencedEpoch);
    EXPECT_EQ(pulse("a", b + 1).error(), Refusal::FencedEpoch);
    EXPECT_EQ(pulse("c", b).error(), Refusal::UnknownMember);
    const Pulse back = join("a");
    EXPECT_TRUE(back.epoch == b && back.assignment == kFirst);
}

TEST_F(Epochs, AnOldCopyOfAHeartbeatFreesNothing) {
    const int32_t first = join("a").epoch;
    set_topic("t", 7, 3);
    const int32_t second = pulse("a", first, kBoth)->epoch;
    const int32_t b = join("b").epoch;
    EXPECT_TRUE(pulse("a", second)->assignment == kBoth);
    pulse("a", first, kBoth).value();
    EXPECT_TRUE(pulse("b", b).value().assignment.value_or(kNone).empty());
}

TEST_F(Epochs, AMemberThatKeepsItsPartitionsTooLongIsRemoved) {
    const auto [a, b] = begin_handover();
    EXPECT_EQ(lease_ms(key_of(Table::Deadline, "g", "a")), 9000);
    EXPECT_TRUE(end_deadline("a"));
    EXPECT_EQ(described().phase, Phase::Targeting);
    EXPECT_EQ(pulse("a", a).error(), Refusal::UnknownMember);
    EXPECT_TRUE(pulse("b", b)->assignment == kBoth);
}

TEST_F(Epochs, AStaticMemberReturnsWithoutANewEpoch) {
    const int32_t epoch = join("a", "i").epoch;
    EXPECT_EQ(send(joining("b", "i")).error(), Refusal::UnreleasedInstance);
    EXPECT_EQ(send({{"g", "a", "i", kPauseEpoch}})->epoch, kPauseEpoch);
    EXPECT_EQ(described().members.at(0).epoch, kPauseEpoch);
    EXPECT_EQ(pulse("a", epoch).error(), Refusal::FencedEpoch);
    const Pulse back = join("b", "i");
    EXPECT_TRUE(back.epoch == epoch && back.assignment == kBoth);
    EXPECT_EQ(send({{"g", "a", "i", epoch}}).error(), Refusal::FencedInstance);
    EXPECT_FALSE(end_session("a"));
    EXPECT_TRUE(call(Leave{{"g", "", "i"}})) << "an operator can remove it by its instance ID";
    EXPECT_EQ(pulse("b", epoch).error(), Refusal::UnknownMember);
}

TEST_F(Epochs, APatternFollowsTopicsThatComeGrowAndGo) {
    Beat beat = joining("a");
    beat.pattern = "u";
    int32_t epoch = send(beat)->epoch;
    const auto settle = [&] {
        Partitions owned = described().members.at(0).assigned;
        for (int i = 0; i < 2; ++i) {
            const Pulse next = pulse("a", epoch, owned).value();
            epoch = next.epoch;
            owned = next.assignment.value_or(owned);
        }
        return without(owned, kBoth);
    };
    set_topic("u1", 8, 1);
    EXPECT_TRUE(settle() == (Partitions{{8, 0}}));
    set_topic("u1", 8, 2);
    EXPECT_TRUE(settle() == (Partitions{{8, 0}, {8, 1}}));
    set_topic("u1", 9, 1);
    EXPECT_TRUE(settle() == (Partitions{{9, 0}}));
    set_topic("u1", 0, 0);
    EXPECT_TRUE(settle().empty());
    const int32_t before = epoch;
    set_topic("other", 10, 1);
    EXPECT_TRUE(settle().empty());
    EXPECT_EQ(epoch, before);
}

TEST_F(Epochs, OffsetsCheckTheMemberAndItsEpoch) {
    EXPECT_EQ(commit("never-joined", -1), std::nullopt);
    const int32_t epoch = join("a").epoch;
    EXPECT_EQ(commit("", -1), Refusal::HasMembers);
    EXPECT_EQ(commit("b", epoch), Refusal::UnknownMember);
    EXPECT_EQ(refusal(Delete{"g"}), Refusal::HasMembers);
    const auto read = [this](const std::string& id, int32_t named) {
        return refusal(ReadOffsets{.group = "g", .member = id, .member_epoch = named});
    };
    EXPECT_EQ(read("a", epoch), std::nullopt);
    EXPECT_EQ(read("", -1), std::nullopt);
    EXPECT_EQ(read("a", epoch - 1), Refusal::StaleEpoch);
    EXPECT_EQ(read("b", epoch), Refusal::UnknownMember);
    const Writer writer{"x", call(InitProducer{{"x"}, 1000}).value().producer};
    call(Extend{writer}).value();
    EXPECT_EQ(refusal(CommitLater{writer, {{"g", "a", "", epoch - 1}}}),
              Refusal::IllegalGeneration);
    EXPECT_EQ(refusal(CommitLater{writer, {{"g", "a", "", epoch}}}), std::nullopt);
}

TEST_F(Epochs, AnEmptyGroupChangesItsProtocolAndKeepsItsOffsets) {
    const int32_t epoch = join("a").epoch;
    EXPECT_EQ(commit("a", epoch), std::nullopt);
    pulse("a", kLeaveEpoch).value();
    EXPECT_EQ(described().phase, Phase::Vacant);
    const Sender classic = begin_classic();
    EXPECT_EQ(refusal(Inspect{"g"}), Refusal::NoGroup);
    call(Leave{classic}).value();
    EXPECT_TRUE(join("b").assignment == kBoth);
    EXPECT_EQ(offset("g", {"t", 0, 7}).offset, 5);
}

TEST_F(Epochs, OffsetsExpireOnlyAfterTheLastSubscriberHasLeft) {
    const int32_t epoch = join("a").epoch;
    Commit commit{{"g", "a", "", epoch}, {{{"t", 0, 7}, 5}, {{"other", 0, 8}, 6}}};
    commit.kept_ms = kUsualTime;
    call(commit).value();
    EXPECT_EQ(call(DeleteOffsets{"g", {{"t", 0}}}).value().is_subscribed.at(0), 1);
    pass(2 * kWeekMs);
    EXPECT_EQ(offset("g", {"other", 0, 8}).offset, -1);
    pulse("a", kLeaveEpoch).value();
    pass(kWeekMs - 1);
    EXPECT_EQ(offset("g", {"t", 0, 7}).offset, 5);
    pass(2);
    EXPECT_EQ(tables(), "");
}

TEST_F(Epochs, WithoutRoomOnlyAnExistingGroupTakesMembers) {
    Beat beat = joining("b");
    beat.terms = Terms{.may_create = false};
    EXPECT_EQ(send(beat).error(), Refusal::NoRoom);
    join("a");
    EXPECT_TRUE(send(beat));
}

TEST_F(Epochs, AClassicMemberKeepsItsPartitionsThroughAnUpgradeAndADowngrade) {
    Sender classic = begin_classic();
    const Pulse b = join("b");
    EXPECT_TRUE(b.assignment == kNone);
    EXPECT_EQ(refusal(Heartbeat{classic}), Refusal::Rebalancing);
    EXPECT_EQ(commit(classic.member, classic.generation), std::nullopt);
    EXPECT_TRUE(rejoin(classic, kBoth) == kFirst);
    EXPECT_TRUE(pulse("b", b.epoch).value().assignment.value_or(kNone).empty());
    EXPECT_TRUE(rejoin(classic, kFirst) == kFirst);
    EXPECT_EQ(refusal(Heartbeat{classic}), std::nullopt);
    EXPECT_TRUE(pulse("b", b.epoch)->assignment == kSecond);

    pulse("b", kLeaveEpoch).value();
    EXPECT_EQ(refusal(Heartbeat{classic}), Refusal::Rebalancing);
    EXPECT_EQ(commit(classic.member, classic.generation), std::nullopt);
    call(classic_join(classic, {"t"}, kFirst)).value();
    EXPECT_EQ(call(AwaitJoin{classic})->leader, classic.member);
}

TEST_F(Epochs, AClassicMemberThatDoesNotJoinAgainIsRemoved) {
    const Sender classic = begin_classic();
    const int32_t epoch = join("b").epoch;
    EXPECT_TRUE(end_deadline(classic.member));
    EXPECT_TRUE(pulse("b", epoch)->assignment == kBoth);
}

TEST_F(Epochs, AnInstanceIdPassesBetweenTheProtocols) {
    const Sender classic = begin_classic("i");
    EXPECT_TRUE(join("a", "i").assignment == kBoth);
    EXPECT_EQ(refusal(Heartbeat{classic}), Refusal::FencedInstance);
    send({{"g", "a", "i", kPauseEpoch}}).value();
    call(classic_join({"g", "", "i"}, {"t"})).value();
    const GroupView view = call(Describe{"g"}).value();
    EXPECT_TRUE(view.phase == Phase::Joining && view.member_count == 1);
}

TEST_F(Epochs, AGroupOfOtherClientsIsNotUpgraded) {
    call(join_of({"g"}, {{"range", Bytes::copy("no subscription")}})).value();
    EXPECT_EQ(send(joining("a")).error(), Refusal::NotUpgradable);
}

TEST_F(Epochs, OnlyTheUserDataOfAStickyAssignorMayBeLostInAnUpgrade) {
    std::string share = write_assignment({{"t", {0, 1}}}).str();
    share.replace(share.size() - 4, 4, std::string("\0\0\0\1x", 5));
    for (const std::string protocol : {"own", "cooperative-sticky"}) {
        Join classic = classic_join({"g"}, {"t"});
        classic.protocols[0].name = protocol;
        Sender sender{"g", call(classic).value().member};
        sender.generation = call(AwaitJoin{sender}).value().number;
        call(Assign{sender, {{sender.member, Bytes::copy(share)}}}).value();
        EXPECT_EQ(send(joining("a")).has_value(), protocol != "own");
        call(Leave{sender}).value();
    }
}

TEST_F(Epochs, TheIdsOfMembersCountTowardsTheSizeOfTheGroup) {
    const auto long_id = [](size_t i) { return std::to_string(i) + std::string(30'000, 'm'); };
    const size_t fitting = kGroupBytesMax / 30'003;
    for (size_t i = 0; i < fitting; ++i)
        join(long_id(i));
    EXPECT_EQ(refusal(joining(long_id(fitting))), Refusal::GroupFull);
    pulse(long_id(0), kLeaveEpoch).value();
    EXPECT_EQ(refusal(joining(long_id(fitting))), std::nullopt);
}

TEST_F(Epochs, AMemberFollowsTheSettingsOfItsGroup) {
    const Pulse first = join("a");
    EXPECT_EQ(first.heartbeat_ms, kDefaultHeartbeatMs);
    EXPECT_EQ(lease_ms(key_of(Table::Member, "g", "a")), kDefaultSessionMs);
    EXPECT_EQ(refusal(Configure{"g", 2000}), Refusal::InvalidHeartbeat);
    EXPECT_EQ(refusal(Configure{"g", 10, 5}), Refusal::InvalidSession);
    call(Configure{"g", 2000, 300}).value();
    EXPECT_EQ(pulse("a", first.epoch)->heartbeat_ms, 300);
    EXPECT_EQ(lease_ms(key_of(Table::Member, "g", "a")), 2000);
    call(Configure{"g", 0, 0}).value();
    EXPECT_FALSE(tables().contains(std::to_underlying(Table::Settings)));
}

TEST_F(Epochs, AJoinBeyondALimitChangesNothing) {
    Beat beat = joining("a");
    beat.names = Names{std::string(kGroupBytesMax, 'x')};
    const int32_t epoch = join("b").epoch;
    EXPECT_EQ(send(beat).error(), Refusal::GroupFull);
    EXPECT_FALSE(end_session("a"));
    set_topic("t", 7, kGroupPartitionsMax + 1);
    EXPECT_EQ(pulse("b", epoch).error(), Refusal::TooManyPartitions);
    EXPECT_TRUE(call(Beat{{"g", "b", "", epoch}})) << "without the topics, the member goes on";
}

TEST_F(Epochs, NoRequestFromBeforeARestoreSucceeds) {
    const int32_t epoch = join("a").epoch;
    for (auto& [key, value] : store.state)
        if (kv::is_element(key.view()))
            value =
                restored({kv::Space::Elements, key.suffix(kv::kElementPrefixBytes), value}, 0, 0)
                    .value;
    EXPECT_EQ(commit("a", epoch), Refusal::StaleEpoch);
    EXPECT_EQ(pulse("a", epoch).error(), Refusal::FencedEpoch);
    EXPECT_GT(join("a").epoch, epoch + 1000);
}

TEST_F(Epochs, AThousandMembersThatStartTogetherShareOneAssignment) {
    constexpr int kMembers = 1000;
    set_topic("t", 7, 10'000);
    std::vector<Pulse> members;
    members.reserve(kMembers);
    for (int i = 0; i < kMembers; ++i)
        members.push_back(join(std::to_string(i)));
    EXPECT_EQ(members[100].epoch, members.back().epoch);
    store.now_ms += 1000;
    for (int round = 0; round < 5; ++round)
        for (int i = 0; i < kMembers; ++i) {
            Pulse& own = members[i];
            const Pulse next = pulse(std::to_string(i), own.epoch, own.assignment).value();
            own.epoch = next.epoch;
            if (next.assignment) own.assignment = next.assignment;
            ASSERT_TRUE(round < 4 || (store.last_writes == 0 && own.assignment->size() == 10));
        }
    EXPECT_EQ(described().phase, Phase::Reconciled);
}

}  // namespace
}  // namespace asterias::consumer::epochs::epochs_test
