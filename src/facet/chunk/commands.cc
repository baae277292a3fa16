// The calls that the leader of a group of chunks evaluates (docs/internals/formats/files.md). Each
// chunk has a small entry with its size, so only a Get reads a chunk itself.
#include "core/collection/facet_store.h"
#include "core/store/lease.h"
#include "facet/chunk/calls.h"
#include "facet/chunk/stripe.h"

namespace asterias::chunk {
namespace {

using kv::key_of, kv::Reply;

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run)
        : FacetStore(run, [](std::string_view key) { return key.empty(); }),
          head(members::decode<Usage>(stored_head()).value()) {}

    void finish() {
        if (is_changed) store_head(members::encode(head));
    }

    Usage head;
    bool is_changed = false;
};

constexpr std::string_view kEarlierEra =
    "TRYAGAIN nothing was done: the cluster was restored or recovered while the chunk was written";
constexpr std::string_view kUnreadableRow =
    "CORRUPT nothing was done: the leader cannot read the record of a chunk. Run asterias verify";

bool is_closed(Store& store, uint64_t blob) {
    return blob < store.head.horizon || store.get(key_of(Table::Dropped, blob));
}

Reply add_chunk(Store& store, const ChunkAddress& place, const Size& size, const Bytes& stored) {
    if (is_closed(store, place.blob)) return Reply::nil();
    const std::string size_key = key_of(Table::Size, place.blob, place.index);
    if (store.get(size_key)) return Reply::ok();
    store.put(size_key, size.may_be_striped ? members::encode(size) : size.plain());
    store.put(key_of(Table::Chunk, place.blob, place.index), stored);
    ++store.head.chunks;
    store.head.bytes += size.bytes;
    store.is_changed = true;
    return Reply::ok();
}

Reply put_chunk(Store& store, const ChunkAddress& place) {
    const Bytes& stored = store.run().c.values.back();
    if (stored.size() <= kChecksumBytes || stored.size() > kStoredBytesMost)
        return Reply::error(kv::kSyntaxError);
    return add_chunk(store, place, {stored.size() - kChecksumBytes}, stored);
}

// The size has no checksum, so it counts only if it agrees with the chunk's own element.
Row row_with(Store& store, const ChunkAddress& place, const Bytes& stored_size) {
    const auto size = members::decode<Size>(stored_size);
    if (!size) return {place};
    const auto stored =
        store.get_bytes(key_of(Table::Chunk, place.blob, place.index), {0, kStripeBytesMost + 1});
    if (!stored || is_garbled(place, *stored)) return {place};
    const auto stripe = stripe_in(place, *stored);
    const bool agrees = stripe ? size->may_be_striped && stripe->generation <= size->generation &&
                                     stripe->bytes == size->bytes + kChecksumBytes
                               : !size->may_be_striped;
    return agrees ? Row{place, size->bytes, size->generation, stripe} : Row{place};
}

std::optional<Row> row_at(Store& store, const ChunkAddress& place) {
    if (const auto size = store.get(key_of(Table::Size, place.blob, place.index)))
        return row_with(store, place, *size);
    if (store.get_bytes(key_of(Table::Chunk, place.blob, place.index), {0, 1})) return Row{place};
    return std::nullopt;
}

// Checks invariant 3 of stripe.h.
bool may_follow(const Stripe& stripe, const Row& row) {
    return stripe.is_valid() && stripe.generation == row.generation + 1 &&
           std::ranges::all_of(stripe.fragments, [&](const Fragment& fragment) {
               return fragment.generation == stripe.generation ||
                      verdict_on(fragment, row, false) == Verdict::Named;
           });
}

Reply place_stripe(Store& store, const Change& change) {
    if (!change.stripe || !may_follow(*change.stripe, {})) return Reply::error(kv::kSyntaxError);
    if (change.era < store.run().context.era) return Reply::error(kEarlierEra);
    return add_chunk(store, change.place, {change.stripe->bytes - kChecksumBytes, 1, true},
                     seal_stripe(change.place, *change.stripe));
}

Reply restripe_chunk(Store& store, const Change& change) {
    const auto& [place, generation, era, stripe] = change;
    const auto row = row_at(store, place);
    if (row && !row->is_readable()) return Reply::error(kUnreadableRow);
    if (!row || row->generation + 1 != generation) return Reply::nil();
    if (era < store.run().context.era) return Reply::error(kEarlierEra);
    if (stripe && (!may_follow(*stripe, *row) || stripe->bytes != row->bytes + kChecksumBytes))
        return Reply::error(kv::kSyntaxError);
    store.put_as(key_of(Table::Size, place.blob, place.index),
                 Size{row->bytes, generation, stripe || row->stripe});
    if (stripe)
        store.put(key_of(Table::Chunk, place.blob, place.index), seal_stripe(place, *stripe));
    store.is_changed = true;
    return Reply::ok();
}

Reply unstripe_chunk(Store& store, const Change& change) {
    const ChunkAddress& place = change.place;
    const Bytes& stored = store.run().c.values.back();
    const auto row = row_at(store, place);
    if (row && !row->is_readable()) return Reply::error(kUnreadableRow);
    if (!row || row->generation + 1 != change.generation) return Reply::nil();
    if (stored.size() != row->bytes + kChecksumBytes) return Reply::error(kv::kSyntaxError);
    store.put_as(key_of(Table::Size, place.blob, place.index), Size{row->bytes, change.generation});
    store.put(key_of(Table::Chunk, place.blob, place.index), stored);
    store.is_changed = true;
    return Reply::ok();
}

kv::Page<Row> list_chunk_rows(Store& store, const ListRows& call) {
    const auto sizes = store.page_from(
        call.stays_in_blob ? key_of(Table::Size, call.from.blob) : key_of(Table::Size),
        key_of(Table::Size, call.from.blob, call.from.index), std::min(call.count, kRowsOfPage));
    kv::Page<Row> page{.has_more = sizes.has_more};
    for (const kv::Pair& size : sizes.items) {
        const ChunkAddress place = address_in(Table::Size, size.key.view()).value();
        // A chunk that has never had a stripe lies in a pack, which a listing must not read.
        const auto plain = members::decode<Size>(size.value);
        page.items.push_back(plain && plain->plain() == size.value
                                 ? Row{place, plain->bytes, plain->generation}
                                 : row_with(store, place, size.value));
    }
    return page;
}

Reply judge_fragments(Store& store, const Judge& call) {
    if (call.fragments.size() > kRowsOfPage) return Reply::error(kv::kSyntaxError);
    Judge::Answer verdicts;
    for (const auto& [place, fragment] : call.fragments)
        verdicts.items.push_back(
            verdict_on(fragment, row_at(store, place), is_closed(store, place.blob)));
    return kv::reply_for(verdicts);
}

Reply get_chunk(Store& store, const Wanted& wanted) {
    const std::string key = key_of(Table::Chunk, wanted.blob, wanted.index);
    const ChunkAddress place{wanted.blob, wanted.index};
    const auto size = wanted.bytes > 0 ? store.get(key_of(Table::Size, wanted.blob, wanted.index))
                                             .and_then(members::decode<Size>)
                                       : std::nullopt;
    if (!size || wanted.bytes >= size->bytes || size->may_be_striped || size->generation > 1) {
        auto stored = store.get(key);
        if (!stored) return Reply::nil();
        if (stored->size() <= kStripeBytesMost && !unseal(place, *stored))
            return Reply::array(Reply::bulk(std::move(*stored)));
        return Reply::bulk(std::move(*stored));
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
    const auto place = address_in(Table::Size, item.key.view());
    if (item.space != kv::Space::Elements || !place) return std::nullopt;
    return Present{*place, members::decode<Size>(item.value).value_or(Size()).bytes};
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
