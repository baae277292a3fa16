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
        readers.emplace_back(channel, prefix("k"), 0, std::nullopt);
    EXPECT_EQ(last_sent<Subscribe>().added.size(), 1U);
    update(10);
    update(12, {put(11)});
    for (Reader& reader : readers)
        EXPECT_EQ(entries(reader), Entries{11});
    readers.clear();
    EXPECT_EQ(last_sent<Subscribe>().removed.size(), 1U);
    pass(seconds(5));
    EXPECT_EQ(sent.size(), 2U) << "an unused channel is silent";
}

TEST_F(Feed, AReplayEndsWhereTheLiveEventsBegin) {
    Reader reader(channel, prefix(""), 0, Cursor{{kDefault, at(3)}});
    update(10);
    update(12, {put(11)});
    EXPECT_EQ(last_sent<Replay>().until, at(10));
    replay(6, {put(3), put(5)});
    EXPECT_EQ(entries(reader), (Entries{3, 5}));
    EXPECT_EQ(last_sent<Replay>().from, at(6));
    replay(10, {put(9)});
    EXPECT_EQ(entries(reader), (Entries{9, 11}));
    EXPECT_EQ(reader.cursor(), (Cursor{{kDefault, at(12)}}));
}

TEST_F(Feed, ACursorFromANodeThatIsAheadRepeatsNothing) {
    Reader reader(channel, prefix(""), 0, Cursor{{kDefault, at(12)}});
    update(10);
    update(13, {put(11), put(12)});
    EXPECT_EQ(entries(reader), Entries{12});
}

TEST_F(Feed, AMissingUpdateASilentLeaderAndANewLeaderEachCauseAReplay) {
    Reader reader(channel, prefix(""), 0, std::nullopt);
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
    for (const auto& lose : losses) {
        lose();
        EXPECT_FALSE(reader.is_live());
        pass(milliseconds(20));
        update(next + 5);
        EXPECT_EQ(last_sent<Replay>().from, at(next));
        replay(next + 5, {put(next + 1)});
        EXPECT_EQ(entries(reader), Entries{next + 1});
        next += 5;
    }
    EXPECT_EQ(target, NodeId(7));
}

TEST_F(Feed, AReaderWithoutRoomFallsBackOnTheHistoryAndReportsItsEnd) {
    Reader reader(channel, prefix(""), 0, std::nullopt);
    update(1);
    for (uint64_t entry = 1; entry <= 40; ++entry)
        update(entry + 1, {put(entry, 1024 * 1024)});
    EXPECT_LE(channel.unread_bytes, Reader::kUnreadBytesMax + 2 * 1024 * 1024);
    EXPECT_EQ(entries(reader).size(), 16U);
    EXPECT_EQ(last_sent<Replay>().from, at(17));
    answer(Replayed{last_sent<Replay>().ticket, Replayed::Status::Compacted});
    EXPECT_EQ(reader.gap(), Gap::Compacted);
}

TEST_F(Feed, ANewKeyspaceEndsOnlyTheFeedsOfItsKeys) {
    Reader all(channel, prefix(""), 0, std::nullopt), part(channel, prefix("ca"), 0, std::nullopt);
    Reader cart(channel, prefix("cart:"), 0, std::nullopt);
    Reader other(channel, prefix("user:"), 0, std::nullopt);
    update(10);
    channel.set_catalogue(kTwo, {NodeId(1)}, true);
    for (const Reader* reader : {&all, &part, &cart})
        EXPECT_EQ(reader->gap(), Gap::Moved);
    EXPECT_TRUE(other.is_live());
    EXPECT_EQ(Reader(channel, prefix("cart:"), 0, Cursor{{kDefault, at(10)}}).gap(), Gap::Moved);
}

TEST_F(Feed, NothingIsSentBeforeTheUpgradeIsFinalized) {
    channel.set_catalogue(kOne, {NodeId(1)}, false);
    const Reader reader(channel, prefix(""), 0, std::nullopt);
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
