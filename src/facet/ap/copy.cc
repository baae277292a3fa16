#include "facet/ap/copy.h"

#include "facet/parse/request.h"

namespace asterias::ap {
namespace {
// Few records stay in the processor's cache, and most of their writes never reach the engine.
constexpr size_t kSumsOfRecord = 16;
}  // namespace

Copy::Copy(kv::Run& run)
    : run_(run), collection_(run, 0, kv::Type::Internal), random_(run.context.random) {
    CHECK(run.context.sequence && !collection_.is_other_type(), "the call is for a copy");
    if (!collection_.is_spread()) return;
    prefix_ = collection_.prefix(kv::Space::Elements);
    wire::Reader content = collection_.content();
    head = decoded<Head>(content.raw(content.remaining()));
    stored_head_ = head;
}

void Copy::finish() {
    if (head != stored_head_) begin_change();
    if (has_changed_) collection_.store(members::encode(head).view());
}

void Copy::begin_change() {
    has_changed_ = true;
    if (collection_.is_spread()) return;
    collection_.spread();
    prefix_ = collection_.prefix(kv::Space::Elements);
}

Bytes Copy::key_of(Shelf shelf, const Bytes& id) const {
    BytesBuilder key(prefix_.size() + 1 + id.size());
    key.append(prefix_.view());
    key.push_back(static_cast<uint8_t>(shelf));
    key.append(id.view());
    return key.take();
}

std::optional<Bytes> Copy::get(Shelf shelf, const Bytes& id) {
    return prefix_.empty() ? std::nullopt : run_.elements.get(key_of(shelf, id));
}

void Copy::put(Shelf shelf, const Bytes& id, Bytes value) {
    begin_change();
    run_.elements.put(key_of(shelf, id), std::move(value));
}

void Copy::remove(Shelf shelf, const Bytes& id) {
    begin_change();
    run_.elements.remove(key_of(shelf, id));
}

void Copy::add_to_bucket(const Bytes& id, uint64_t change) {
    if (change == 0) return;
    const uint64_t sum = sum_in(get(Shelf::BucketSums, id).value_or(Bytes())) + change;
    if (sum == 0) return remove(Shelf::BucketSums, id);
    wire::Writer out(sizeof sum);
    put(Shelf::BucketSums, id, out.u64(sum).take());
}

void Copy::add_to_segment(size_t segment, uint64_t change) {
    if (change == 0) return;
    const Bytes id = segment_id(segment - segment % kSumsOfRecord);
    wire::Reader in(get(Shelf::SegmentSums, id).value_or(Bytes()));
    wire::Writer out(kSumsOfRecord * sizeof change);
    uint64_t any = 0;
    for (size_t i = 0; i < kSumsOfRecord; ++i) {
        const uint64_t sum = in.u64() + (i == segment % kSumsOfRecord ? change : 0);
        any |= sum;
        out.u64(sum);
    }
    any ? put(Shelf::SegmentSums, id, out.take()) : remove(Shelf::SegmentSums, id);
}

std::vector<uint64_t> Copy::segment_sums() {
    std::vector<uint64_t> sums(kSegments);
    each_below(Shelf::SegmentSums, {}, {}, [&sums](const Bytes& id, const Bytes& value) {
        wire::Reader in(value);
        for (size_t i = 0; i < kSumsOfRecord; ++i)
            sums.at(segment_of(id) + i) = in.u64();
        return true;
    });
    return sums;
}

std::optional<Bytes> Copy::each_below(Shelf shelf, const Bytes& prefix, const Bytes& from,
                                      const Visit& visit) {
    std::optional<Bytes> stopped;
    const Bytes first = key_of(shelf, std::max(prefix, from));
    const Bytes end = kv::after_prefix(key_of(shelf, prefix));
    if (prefix_.empty() || first >= end) return stopped;
    kv::for_each(run_.elements, first, end, [&](const kv::Pair& pair) {
        const Bytes id = pair.key.suffix(prefix_.size() + 1);
        if (!visit(id, pair.value)) stopped = id;
        return !stopped;
    });
    return stopped;
}

std::optional<Bytes> Copy::each_in(Shelf shelf, const Mask& mask, Bytes from, const Visit& visit) {
    for (size_t segment = from.empty() ? 0 : segment_of(from);;) {
        while (segment < kSegments && !mask.has(segment))
            ++segment;
        if (segment >= kSegments) return std::nullopt;
        from = std::max(from, segment_id(segment));
        // It passes over a few records of other segments, which is cheaper than another search.
        size_t passed = 0;
        auto stopped = each_below(shelf, {}, from, [&](const Bytes& id, const Bytes& value) {
            if (!mask.has(segment_of(id))) return ++passed < 16;
            passed = 0;
            return visit(id, value);
        });
        if (!stopped || mask.has(segment_of(*stopped))) return stopped;
        spend(1, 0);
        if (!has_budget()) return segment_id(segment_of(*stopped) + 1);
        segment = segment_of(*stopped);
    }
}

void Copy::spend(size_t cells, size_t bytes) {
    cells_ += cells;
    bytes_ += bytes;
}

kv::Reply Copy::run(kv::Command command) {
    return run_.context.sequence->run({std::move(command)});
}

}  // namespace asterias::ap
