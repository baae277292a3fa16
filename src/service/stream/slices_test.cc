#include <gtest/gtest.h>

#include "engine/mem/mem.h"
#include "service/replica/apply/state.h"
#include "service/stream/replica_reader.h"

namespace asterias::stream {
namespace {

TEST(StreamSlices, HaveEachCarriedRowOnceAndNoGarbage) {
    const GroupId group(2);
    const KeyspaceId keyspace(1);
    const Bytes value = Bytes::literal("value"), key = kv::data_key(keyspace, 1, "k");
    std::map<Bytes, Bytes> wanted{{key, value}, {catalogue::boundary_key(group), value}};
    port::EngineBatch batch;
    for (uint16_t number = 0; number < 3; ++number) {
        const Bytes id = kv::collection_id(group, kv::Revision(1), number);
        if (number == 1) batch.put(kv::garbage_key(group, key, id.view()), kv::kPresent);
        for (const kv::Space space : {kv::Space::Counts, kv::Space::Elements, kv::Space::Order})
            for (const std::string_view own : {"", "a", "b"}) {
                const Bytes element =
                    kv::element_key(kv::element_prefix(space, key, id.view()), own);
                batch.put(element, value);
                if (number != 1) wanted[element] = value;
            }
    }
    for (const auto& [name, record] : wanted)
        batch.put(name, record);
    batch.put(kv::data_key(KeyspaceId(2), 0, "of another group"), value);
    batch.put(kv::group_prefix(kv::Space::History, group), value);
    engine::MemImage image;
    const auto engine = engine::open_mem(image, {.prng = Prng(1)}).value();
    ASSERT_TRUE(engine->write(batch));

    for (const size_t bytes : {size_t{1}, size_t{100}, kSliceBytes}) {
        std::vector<std::pair<const Bytes, Bytes>> found;
        for (KeyRange range : {KeyRange{{}, key}, KeyRange{key, {}}}) {
            do {
                const Slice slice = read_slice(*engine->snapshot(), group, range, bytes).value();
                for (const Row& row : slice.rows)
                    found.emplace_back(row.key, row.record);
                range.from = slice.next;
            } while (!range.from.empty());
        }
        EXPECT_TRUE(std::ranges::equal(found, wanted)) << bytes;
    }
}

}  // namespace
}  // namespace asterias::stream
