// The calls that the leader of a group of chunks evaluates (docs/internals/formats/files.md). Each
// chunk has a small entry with its size, so only a Get reads a chunk itself.
#include "base/big_endian.h"
#include "core/collection/facet_store.h"
#include "core/store/lease.h"
#include "facet/chunk/calls.h"

namespace asterias::chunk {
namespace {

using kv::key_of, kv::Reply;

struct Size {
    uint64_t bytes = 0;
    WIRE_FIELDS(bytes)
};

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run)
        : FacetStore(run), head(members::decode<Usage>(stored_head()).value()) {}

    void finish() {
        if (is_changed) store_head(members::encode(head));
    }

    Usage head;
    bool is_changed = false;
};

Reply put_chunk(Store& store, const ChunkAddress& place) {
    const Bytes& stored = store.run().c.values.back();
    if (stored.size() <= kChecksumBytes ||
        stored.size() > kChunkBytes + kGrowthBytesMax + kChecksumBytes)
        return Reply::error(kv::kSyntaxError);
    if (place.blob < store.head.horizon || store.get(key_of(Table::Dropped, place.blob)))
        return Reply::nil();
    const std::string size_key = key_of(Table::Size, place.blob, place.index);
    if (store.get(size_key)) return Reply::ok();
    store.put_as(size_key, Size{stored.size() - kChecksumBytes});
    store.put(key_of(Table::Chunk, place.blob, place.index), stored);
    ++store.head.chunks;
    store.head.bytes += stored.size() - kChecksumBytes;
    store.is_changed = true;
    return Reply::ok();
}

Reply get_chunk(Store& store, const Wanted& wanted) {
    const std::string key = key_of(Table::Chunk, wanted.blob, wanted.index);
    const auto size = wanted.bytes > 0
                          ? store.get_as<Size>(key_of(Table::Size, wanted.blob, wanted.index))
                          : std::nullopt;
    if (!size || wanted.bytes >= size->bytes) {
        auto stored = store.get(key);
        return stored ? Reply::bulk(std::move(*stored)) : Reply::nil();
    }
    auto part = store.get_bytes(key, ByteRange{wanted.offset, wanted.bytes}.within(size->bytes));
    if (!part) return Reply::nil();
    return Reply::array(Reply::number(static_cast<int64_t>(size->bytes)),
                        Reply::bulk(std::move(*part)));
}

// Blobs with IDs below `horizon` accept no chunks anyway, so their tombstones can be deleted.
void raise_horizon(Store& store, uint64_t horizon) {
    if (horizon <= store.head.horizon) return;
    constexpr size_t kMarksOfStep = 4 * kDroppedMax;
    const auto marks = store.range(key_of(Table::Dropped, store.head.horizon),
                                   key_of(Table::Dropped, horizon), kMarksOfStep);
    for (const kv::Pair& mark : marks)
        store.remove(mark.key.view());
    // If tombstones remain, the next Drop resumes after the last removed one.
    store.head.horizon = marks.size() < kMarksOfStep
                             ? horizon
                             : members::decode<ChunkAddress>(marks.back().value).value().blob + 1;
}

// A range deletion frees disk space sooner, but many of them slow down the engine's reads.
void remove_chunks(Store& store, std::span<const kv::Pair> sizes) {
    constexpr size_t kChunksOfRangeLeast = 2;
    const auto chunk_of = [](const kv::Pair& size) {
        return key_of(Table::Chunk) + size.key.suffix(1).str();
    };
    const bool is_range = sizes.size() >= kChunksOfRangeLeast;
    if (is_range) store.remove_range(chunk_of(sizes.front()), chunk_of(sizes.back()) + '\0');
    for (const kv::Pair& size : sizes) {
        store.remove(size.key.view());
        if (!is_range) store.remove(chunk_of(size));
        --store.head.chunks;
        store.head.bytes -= members::decode<Size>(size.value).value().bytes;
    }
}

Reply drop_blobs(Store& store, const Drop& drop) {
    if (drop.blobs.size() > kDroppedMax) return Reply::error(kv::kSyntaxError);
    raise_horizon(store, drop.horizon);
    size_t room = kDroppedMax;
    int64_t finished = 0;
    for (const uint64_t blob : drop.blobs) {
        if (blob >= store.head.horizon)
            store.put_as(key_of(Table::Dropped, blob), ChunkAddress{blob});
        const auto sizes = store.with_prefix(key_of(Table::Size, blob), room + 1);
        remove_chunks(store, std::span(sizes).first(std::min(sizes.size(), room)));
        if (sizes.size() > room) break;
        room -= sizes.size();
        ++finished;
    }
    store.is_changed = true;
    return Reply::number(finished);
}

Reply weigh_blob(Store& store, const ChunkAddress& place) {
    int64_t bytes = 0;
    for (const kv::Pair& size : store.with_prefix(key_of(Table::Size, place.blob), SIZE_MAX))
        bytes += static_cast<int64_t>(members::decode<Size>(size.value).value().bytes);
    return Reply::number(bytes);
}

}  // namespace

std::optional<Present> present_in(const kv::Item& item) {
    const std::string_view key = item.key.view();
    if (item.space != kv::Space::Elements || key.size() != 1 + 2 * sizeof(uint64_t) ||
        key[0] != std::to_underlying(Table::Size))
        return std::nullopt;
    const ChunkAddress place{from_big_endian(key.substr(1, 8)), from_big_endian(key.substr(9))};
    return Present{place, members::decode<Size>(item.value).value_or(Size()).bytes};
}

}  // namespace asterias::chunk

namespace asterias::kv {

// Chunk groups start no leases. This call exists only because every facet needs a timer call.
Reply chunk_timer(Run& run) {
    end_lease(run, run.c.values[0].view());
    return Reply::ok();
}
Reply chunk_measure(Run& run) {
    if (!run.c.values[0].empty()) return evaluate_call(run, chunk::weigh_blob);
    if (run.keys.size() != 1) return Reply::error(kSyntaxError);
    return Reply::bulk(members::encode(chunk::Store(run).head));
}

#define ROWS_OF "facet/chunk/commands.def"
#define HANDLER(name, handler) \
    Reply name(Run& run) { return evaluate_call(run, chunk::handler); }
#include "facet/all/commands.def"

}  // namespace asterias::kv
