// Peers that lag: what the leader keeps for them, and that a new copy is finished.
#include <deque>

#include "service/replica/replica_test_bench.h"

namespace asterias::replica::new_copies_test {
namespace {

constexpr Duration kStep = milliseconds(20);
constexpr size_t kValueBytes = 2000;

// A leader whose peer is played here: it has no log at first, and takes in so many bytes a step.
struct Leading : Bench {
    Leading(uint64_t retained, uint64_t node, bool is_bulk = false) : Bench(3), peer(node) {
        if (is_bulk) bulk_window.emplace(1024 * 1024);
        log_retained_bytes_max = retained;
        compact_entries = 10;
        away = {peer};
        restart();
    }
    const NodeId peer;
    LogIndex match;
    size_t written = 0, installs = 0;
    bool ends_install = true;  // if false, the peer takes the last piece and installs for ever
    bool is_installing = false;

    void write(size_t count, size_t bytes = kValueBytes) {
        for (; count > 0 && written < answers.size() + 8; --count) {
            ++written;
            submit(written, written,
                   set("k" + std::to_string(written % 100), std::string(bytes, 'v')));
        }
    }
    void write_alone(size_t count, size_t bytes = kValueBytes) {
        for (; count > 0; --count) {
            write(1, bytes);
            await(written);
        }
        run_for(milliseconds(500));
        engine->request_flush();
        run_for(milliseconds(500));
        sent.clear();
    }
    void add_learner() {
        ASSERT_TRUE(
            std::holds_alternative<raft::Accepted>(replica->change(raft::AddReplica{peer})));
    }
    uint64_t paced() {
        return registry().counter("asterias_balancer_copies_paced_total", "").value();
    }
    void step(size_t writes, int64_t bytes) {
        write(writes);
        engine->request_flush();
        run_for(kStep);
        budget_ = std::min(budget_, int64_t{0}) + bytes;
        for (const Sent& s : std::exchange(sent, {})) {
            if (s.to != peer) continue;
            if (const auto* beat = std::get_if<raft::Heartbeat>(&s.message.body))
                respond(s.message, raft::HeartbeatReply{beat->round});
            else if (std::holds_alternative<raft::AppendRequest>(s.message.body))
                appends_.push_back(s.message);
        }
        for (; budget_ > 0 && !appends_.empty(); appends_.pop_front())
            take(appends_.front());
        for (; budget_ > 0 && pieces_taken_ < snapshots.size(); ++pieces_taken_)
            take(SnapshotMessage(snapshots[pieces_taken_]));
    }

private:
    void respond(const raft::Message& to, raft::MessageBody body) {
        replica->receive(peer, {to.to, to.from, to.term, std::move(body)});
        shard->touch();
    }
    void take(const raft::Message& message) {
        const auto& append = std::get<raft::AppendRequest>(message.body);
        if (append.prev_index > match)
            return respond(message, raft::AppendReply{false, {}, match.next(), {}});
        for (const wire::Entry& entry : append.entries) {
            EXPECT_TRUE(wire::entry_intact(kGroup, entry));
            budget_ -= static_cast<int64_t>(entry.payload.size());
            match = std::max(match, entry.index);
        }
        respond(message, raft::AppendReply{true, match, {}, {}});
    }
    void take(const SnapshotMessage& message) {
        SnapshotReply reply{
            kGroup,      message.to, message.from, message.id, SnapshotReply::Kind::Going,
            next_piece_, {}};
        if (const auto* begin = std::get_if<SnapshotBegin>(&message.body)) {
            snapshot_index_ = begin->head.meta.index;
        } else if (const auto& piece = std::get<SnapshotPiece>(message.body);
                   piece.last && ends_install) {
            reply.kind = SnapshotReply::Kind::Installed;
            match = snapshot_index_;
            next_piece_ = 0;
            ++installs;
        } else {
            budget_ -= static_cast<int64_t>(piece.content.size());
            reply.next = next_piece_ = piece.number + 1;
            is_installing = piece.last;
        }
        replica->receive_snapshot_reply(reply);
        shard->touch();
    }

    int64_t budget_ = 0;
    std::deque<raft::Message> appends_;
    size_t pieces_taken_ = 0;
    uint64_t next_piece_ = 0;
    LogIndex snapshot_index_;
};

TEST(NewCopies, APeerThatWasAwayGetsItsEntriesFromTheJournal) {
    Leading b(64 * 1024 * 1024, 3);
    b.write_alone(400, 15'000);
    for (int step = 0; step < 100 && b.match < b.replica->status().raft.last; ++step)
        b.step(0, 1'000'000);
    EXPECT_EQ(b.match, b.replica->status().raft.last);
    EXPECT_EQ(b.installs, 0u);
    EXPECT_GT(b.registry().counter("asterias_journal_entries_read_total", "").value(), 200u);
}

// The state is four times the bound of the log, and the writers are twice as fast as the learner.
TEST(NewCopies, ALearnerThatIsSlowerThanTheWritersIsPromotedAfterOneSnapshot) {
    Leading b(50'000, 4);
    b.write_alone(200);
    ASSERT_GT(b.replica->status().raft.first, LogIndex(1));
    b.add_learner();
    const auto voters = [&b] { return b.replica->status().raft.membership.voters.size(); };
    const size_t before = b.answers.size();
    for (int step = 0; step < 2000 && voters() == 3; ++step)
        b.step(2, kValueBytes);
    EXPECT_EQ(voters(), 4u);
    EXPECT_EQ(b.installs, 1u);
    EXPECT_GT(b.answers.size() - before, 400u) << "writes went on";
    for (const auto& heard : b.answers)
        ASSERT_EQ(heard.answer.kind, Answer::Kind::Done);
    b.run_for(seconds(2));
    EXPECT_LE(b.replica->status().log_bytes, 60'000u);
}

// The state is 200 KB, and the peer would take it within a second.
TEST(NewCopies, ARateThatIsSetBindsBulkGroupsToo) {
    EXPECT_EQ(copy_rate_of(std::nullopt, true), 0u);
    EXPECT_EQ(copy_rate_of(std::nullopt, false), uint64_t{32} << 20);
    for (const auto rate : {std::optional<uint64_t>(), std::optional<uint64_t>(20'000)}) {
        Leading b(50'000, 4, true);
        b.balance_rate = rate;
        b.write_alone(200);
        ASSERT_GT(b.replica->status().raft.first, LogIndex(1));
        b.add_learner();
        for (int step = 0; step < 200; ++step)
            b.step(0, 1'000'000);
        EXPECT_EQ(b.installs, rate ? 0u : 1u);
    }
}

// At the low rate, each piece has one value.
TEST(NewCopies, PiecesGrowWhenALowRateIsRaised) {
    Leading b(50'000, 4);
    b.balance_rate = 1000;
    b.write_alone(400, 250);
    b.add_learner();
    for (int step = 0; step < 200; ++step)
        b.step(0, 1'000'000);
    ASSERT_GT(b.snapshots.size(), 1u);
    b.balance_rate = 0;
    for (int step = 0; step < 200; ++step)
        b.step(0, 1'000'000);
    EXPECT_EQ(b.installs, 1u);
    EXPECT_LT(b.snapshots.size(), 70u) << "there are 100 values";
}

TEST(NewCopies, TheLagOfALongSnapshotSlowsNoWriterIfTheLearnerThenGains) {
    Leading b(50'000, 4);
    b.write_alone(200);
    b.add_learner();
    b.step(1, 0);  // the learner has no snapshot yet
    for (int step = 0; step < 2000 && !b.installs; ++step)
        b.step(1, kValueBytes / 2);
    ASSERT_EQ(b.installs, 1u);
    for (int step = 0; step < 100; ++step)
        b.step(1, 20 * kValueBytes);
    EXPECT_EQ(b.replica->status().raft.membership.voters.size(), 4u);
    EXPECT_EQ(b.paced(), 0u);
}

TEST(NewCopies, ALearnerThatInstallsHoldsUpNoWriter) {
    Leading b(10'000, 4);
    b.ends_install = false;
    b.write_alone(200);
    b.add_learner();
    for (int step = 0; step < 2000 && !b.is_installing; ++step)
        b.step(2, kValueBytes);
    ASSERT_TRUE(b.is_installing);
    ASSERT_EQ(b.paced(), 1u);
    const size_t before = b.answers.size();
    for (int step = 0; step < 50; ++step)
        b.step(2, kValueBytes);
    EXPECT_GE(b.answers.size() - before, 90u);
}

TEST(NewCopies, ALearnerThatStandsStillHoldsUpNoWriterAndKeepsNoLog) {
    Leading b(50'000, 4);
    b.write_alone(200);
    b.add_learner();
    for (int step = 0; step < 2000 && (!b.paced() || !b.installs); ++step)
        b.step(2, kValueBytes);
    ASSERT_EQ(b.paced(), 1u);
    EXPECT_GT(b.replica->status().log_bytes, 200'000u);
    b.run_for(seconds(1));
    const Instant began = b.shard->now();
    b.write_alone(50);
    EXPECT_LT(b.shard->now() - began, seconds(2));
    b.run_for(SnapshotPace{}.give_up_after);
    EXPECT_LE(b.replica->status().log_bytes, 60'000u);
}

}  // namespace
}  // namespace asterias::replica::new_copies_test
