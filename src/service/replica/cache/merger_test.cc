#include "service/replica/cache/merger.h"

#include "service/replica/leader_test_bench.h"

namespace asterias::replica::merger_test {
namespace {

using Writes = std::vector<kv::Write>;

Writes merged(const Writes& all) {
    Merger merger;
    Writes writes;
    for (const kv::Write& write : all)
        merger.add(kv::Write(write), writes);
    merger.finish(writes);
    return writes;
}

Bytes id_of(uint16_t number) { return kv::collection_id(kGroup, kv::Revision(1), number); }

kv::Write spread_list(uint16_t id, std::string_view content) {
    return {kv::data_key(kKeyspace, 0, "list"),
            kv::encode({.type = kv::Type::List}, {"\1", id_of(id).view(), content})};
}

kv::Write element(std::string_view own, std::string_view value) {
    const Bytes prefix =
        kv::element_prefix(kv::Space::Elements, kv::data_key(kKeyspace, 0, ""), id_of(0).view());
    return {kv::element_key(prefix, own), Bytes::copy(value)};
}

TEST(Merger, KeepsTheLastWriteOfEachRecordInItsPlace) {
    Writes all, last;
    for (int round = 0; round < 3; ++round) {
        last = {spread_list(0, std::to_string(round))};
        for (int i = 0; i < 500; ++i)
            last.push_back(element(std::to_string(i), (i + round) % 3 ? "v" : ""));
        all.insert(all.end(), last.begin(), last.end());
    }
    EXPECT_EQ(merged(all), last);
}

TEST(Merger, KeepsWhatAMoveOfKeysNeeds) {
    const Bytes keys = kv::database_prefix(kKeyspace, 1);
    const kv::Write flush{keys, {}, kv::after_prefix(keys)};
    for (const Writes& writes : {Writes{spread_list(0, "a"), spread_list(1, "b")},
                                 Writes{spread_list(0, "a"), flush, spread_list(0, "b")},
                                 Writes{element("", "a root"), element("", "a root")}})
        EXPECT_EQ(merged(writes), writes);
}

TEST(Merger, APipelineOfPushesLogsTheRecordOfItsListOnce) {
    Leader leader(3, {}, 1024 * 1024);
    leader.run(call("rpush", "q", numbers(0, 200)));
    const LogIndex before = leader.replica->status().raft.last;
    uint64_t ticket = 0;
    for (uint64_t i = 200; i < 300; ++i)
        ticket = leader.post(call("rpush", "q", numbers(i, i + 1)));
    ASSERT_EQ(leader.await(ticket).reply.integer, 300);
    size_t entries = 0;
    for (const auto& [to, message] : leader.sent)
        if (const auto* append = std::get_if<raft::AppendRequest>(&message.body))
            for (const wire::Entry& entry : append->entries) {
                if (entry.index <= before) continue;
                const Writes writes = session::decode_effects(entry.payload).value().writes;
                const Bytes key = kv::data_key(kKeyspace, 0, "q");
                EXPECT_LE(std::ranges::count(writes, key, &kv::Write::key), 1);
                ++entries;
            }
    EXPECT_GT(entries, 0u);
    leader.restart();
    const kv::Reply all = leader.run(call("lrange", "q", {"0", "-1"}));
    ASSERT_EQ(all.items.size(), 300u);
    EXPECT_EQ(all.items.back().text.view(), "299");
}

}  // namespace
}  // namespace asterias::replica::merger_test
