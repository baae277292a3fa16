// The channel and its readers, against a leader that the test plays.
#include "service/feed/reader.h"

#include <gtest/gtest.h>

#include "runtime/sim/test_support.h"

namespace asterias::feed {
namespace {

constexpr KeyspaceId kDefault{1}, kCart{2};
const router::Catalogue kOne{1, {{kDefault, "default", GroupId(2)}}};
const router::Catalogue kTwo{2, {{kDefault, "default", GroupId(2)}, {kCart, "cart", GroupId(3)}}};

Position at(uint64_t entry) { return {LogIndex(entry), 0}; }
Selection prefix(std::string_view text) { return {{Filter::Kind::Prefix, Bytes::literal(text)}}; }

Event put(uint64_t entry, size_t value_bytes = 0) {
    return {.at = at(entry),
            .change = Change::Put,
            .key = Bytes::literal("k"),
            .value = Bytes::copy(std::string(value_bytes, 'v'))};
}

std::vector<uint64_t> entries(Reader& reader) {
    std::vector<uint64_t> all;
    while (reader.has_next())
        all.push_back(reader.next().second.at.entry.value);
    return all;
}
using Entries = std::vector<uint64_t>;

class Feed : public testing::Test, private Outlet {
protected:
    Feed() { channel.set_catalogue(kOne, {NodeId(1), NodeId(2)}, true); }

    template <typename Body>
    Body last_sent() {
        channel.flush();
        return std::get<Body>(sent.back().body);
    }
    void answer(decltype(Message::body) body) {
        channel.receive({sent.back().group, sent.back().stream, std::move(body)});
    }
    void update(uint64_t next, Events events = {}) {
        channel.flush();
        answer(Update{++updates, subscribed, at(next), true, std::move(events)});
    }
    void replay(uint64_t next, Events events) {
        answer(Replayed{last_sent<Replay>().ticket, Replayed::Status::Done, at(next), events});
    }
    void pass(Duration time) {
        world.run_for(time);
        channel.tick();
        channel.flush();
    }

    sim::World world{1};
    sim::Host* host = sim::boot_host(world, world.add_node("n", {}));
    Registry registry;
    Channel channel{host->shard(), *this, registry};
    Tails tails{host->shard().clock(), channel};
    std::vector<Message> sent;
    NodeId target, leader{1};
    uint64_t updates = 0, subscribed = 0;

private:
    bool send_feed(NodeId to, const Message& message) override {
        target = to;
        sent.push_back(message);
        if (const auto* change = std::get_if<Subscribe>(&message.body)) subscribed = change->serial;
        if (subscribed == 1 && message.body.index() == 0) updates = 0;
        return true;
    }
    NodeId leader_of(GroupId) const override { return leader; }
};

TEST_F(Feed, ManyReadersOfAPrefixCostTheLeaderOneFilter) {
    std::list<Reader> readers;
    for (int i = 0; i < 100; ++i)
        readers.emplace_back(tails, prefix("k"), 0, std::nullopt);
    EXPECT_EQ(last_sent<Subscribe>().added.size(), 1U);
    update(10);
    for (Reader& reader : readers)
        EXPECT_FALSE(reader.has_next());
    update(12, {put(11)});
    EXPECT_EQ(tails.bytes(), put(11).bytes());
    for (Reader& reader : readers)
        EXPECT_EQ(entries(reader), Entries{11});
    readers.clear();
    world.run_for(kTailTime + seconds(1));
    tails.expire();
    EXPECT_EQ(last_sent<Subscribe>().removed.size(), 1U);
    pass(seconds(5));
    EXPECT_EQ(sent.size(), 2U) << "an unused channel is silent";
}

TEST_F(Feed, AReplayEndsWhereTheLiveEventsBegin) {
    Reader reader(tails, prefix(""), 0, Cursor{{kDefault, at(3)}});
    update(10);
    update(12, {put(11)});
    EXPECT_FALSE(reader.has_next());
    EXPECT_EQ(last_sent<Replay>().until, at(10));
    replay(6, {put(3), put(5)});
    EXPECT_EQ(entries(reader), (Entries{3, 5}));
    EXPECT_EQ(last_sent<Replay>().from, at(6));
    replay(10, {put(9)});
    EXPECT_EQ(entries(reader), (Entries{9, 11}));
    EXPECT_EQ(reader.cursor(), (Cursor{{kDefault, at(12)}}));
}

TEST_F(Feed, ACursorFromANodeThatIsAheadRepeatsNothing) {
    Reader reader(tails, prefix(""), 0, Cursor{{kDefault, at(12)}});
    update(10);
    update(13, {put(11), put(12)});
    EXPECT_EQ(entries(reader), Entries{12});
}

TEST_F(Feed, AMissingUpdateASilentLeaderAndANewLeaderEachCauseAReplay) {
    Reader reader(tails, prefix(""), 0, std::nullopt);
    update(10);
    const std::function<void()> losses[] = {[this] {
                                                ++updates;
                                                update(1000);
                                            },
                                            [this] {
                                                pass(seconds(1));
                                                pass(seconds(3));
                                            },
                                            [this] {
                                                leader = NodeId(7);
                                                pass({});
                                            }};
    uint64_t next = 10;
    EXPECT_FALSE(reader.has_next());
    for (const auto& lose : losses) {
        lose();
        EXPECT_FALSE(reader.has_next() || reader.is_live());
        pass(milliseconds(20));
        update(next + 5);
        EXPECT_FALSE(reader.has_next());
        EXPECT_EQ(last_sent<Replay>().from, at(next));
        replay(next + 5, {put(next + 1)});
        EXPECT_EQ(entries(reader), Entries{next + 1});
        next += 5;
    }
    EXPECT_EQ(target, NodeId(7));
}

TEST_F(Feed, AReaderBehindTheTailFallsBackOnTheHistoryAndReportsItsEnd) {
    Reader reader(tails, prefix(""), 0, Cursor{{kDefault, at(1)}});
    update(1);
    for (uint64_t entry = 1; entry <= 40; ++entry)
        update(entry + 1, {put(entry, 1024 * 1024)});
    EXPECT_LE(tails.bytes(), kTailBytesMax);
    EXPECT_FALSE(reader.has_next());
    EXPECT_EQ(last_sent<Replay>().from, at(1));
    answer(Replayed{last_sent<Replay>().ticket, Replayed::Status::Compacted});
    EXPECT_FALSE(reader.has_next());
    EXPECT_EQ(reader.gap(), Gap::Compacted);
}

TEST_F(Feed, BusyTailsMakeRoomAndAQuietOneKeepsItsEvents) {
    std::list<Reader> readers;
    for (const char* text : {"q", "", "k", "kk", "kkk", "kkkk", "kkkkk"})
        readers.emplace_back(tails, prefix(text), 0, Cursor{{kDefault, at(1)}});
    update(1);
    Event quiet = put(1), busy = put(0, 1024 * 1024);
    quiet.key = Bytes::literal("q");
    busy.key = Bytes::literal("kkkkk");
    update(2, {quiet});
    for (uint64_t entry = 2; entry < 40; ++entry) {
        busy.at = at(entry);
        update(entry + 1, {busy});
        ASSERT_LE(tails.bytes(), kTailsBytesMax);
    }
    EXPECT_EQ(entries(readers.front()), Entries{1});
}

TEST_F(Feed, ANewKeyspaceEndsOnlyTheFeedsOfItsKeys) {
    for (const bool is_dropped_again : {true, false}) {
        const Cursor from{{kDefault, at(is_dropped_again ? 10 : 11)}};
        Reader all(tails, prefix(""), 0, from), part(tails, prefix("ca"), 0, from);
        Reader cart(tails, prefix("cart:"), 0, from), other(tails, prefix("user:"), 0, from);
        if (is_dropped_again) {
            update(10);
            update(11, {{.at = at(10), .change = Change::Moved, .key = Bytes::literal("cart:")}});
        } else {
            channel.set_catalogue(kTwo, {NodeId(1)}, true);
        }
        for (Reader* reader : {&all, &part, &cart}) {
            EXPECT_FALSE(reader->has_next());
            EXPECT_EQ(reader->gap(), Gap::Moved);
        }
        EXPECT_TRUE(!other.has_next() && other.is_live());
    }
    EXPECT_EQ(Reader(tails, prefix("cart:"), 0, Cursor{{kDefault, at(10)}}).gap(), Gap::Moved);
}

TEST_F(Feed, NothingIsSentBeforeTheUpgradeIsFinalized) {
    channel.set_catalogue(kOne, {NodeId(1)}, false);
    const Reader reader(tails, prefix(""), 0, std::nullopt);
    pass(seconds(1));
    EXPECT_TRUE(sent.empty());
    channel.set_catalogue(kOne, {NodeId(1)}, true);
    pass({});
    EXPECT_EQ(sent.size(), 1U);
}

TEST(Cursor, ACutOrForeignTextIsRefused) {
    const Cursor cursor{{kDefault, {LogIndex(123456), 7}}, {kCart, at(9)}};
    const std::string text = text_of(cursor, "ours");
    EXPECT_EQ(cursor_of(text, "ours"), cursor);
    EXPECT_FALSE(cursor_of(text, "theirs"));
    for (size_t size = 0; size < text.size(); ++size) {
        EXPECT_FALSE(cursor_of(text.substr(0, size), "ours"));
        EXPECT_FALSE(cursor_of(text.substr(size + 1), "ours"));
    }
}

}  // namespace
}  // namespace asterias::feed
