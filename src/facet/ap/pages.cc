#include "facet/ap/pages.h"

namespace asterias::ap {
namespace {

constexpr size_t kPageSums = 1024;

Report ended_at(Report report, const std::optional<Bytes>& next) {
    if (!next) return report;
    report.stop = Stop::More;
    report.next = *next;
    return report;
}

// A copy that has an element also has what its writer knew of the key's deadline.
void add_head(const Key& key, std::vector<Item>& items) {
    const Stored& head = key.record().head;
    if (!head.state.empty() && (items.empty() || key_of(items.back().id) != key.id()))
        items.push_back({key.id(), head.state, head.own.mark});
}

class Page {
public:
    explicit Page(Copy& copy) : copy_(copy) {}

    bool has_room() const { return report.items.size() < kPageCells && bytes_ < kPageBytes; }
    void count_new_items() {
        for (; counted_ < report.items.size(); ++counted_) {
            const size_t bytes =
                report.items[counted_].id.size() + report.items[counted_].state.size();
            bytes_ += bytes;
            copy_.spend(0, bytes);
        }
    }

    Report report;

private:
    Copy& copy_;
    size_t counted_ = 0, bytes_ = 0;
};

}  // namespace

void add_cell(Key& key, const Bytes& cell, std::vector<Item>& items) {
    add_head(key, items);
    if (cell == key.id()) return;
    Stored stored = key.stored(cell);
    items.push_back({cell, std::move(stored.state), stored.own.mark});
}

Report segment_sums(Copy& copy, const Mask& mask) {
    const std::vector<uint64_t> sums = copy.segment_sums();
    Report report;
    for (size_t segment = 0; segment < kSegments; ++segment)
        if (sums[segment] && mask.has(segment))
            report.items.push_back({segment_id(segment), {}, sums[segment]});
    return report;
}

Report branch_sums(Copy& copy, const Mask& mask) {
    const std::vector<uint64_t> below = copy.segment_sums();
    std::array<uint64_t, kSegments / kSegmentsOfBranch> sums{};
    for (size_t segment = 0; segment < kSegments; ++segment)
        if (mask.has(segment)) sums[segment / kSegmentsOfBranch] += below[segment];
    Report report;
    for (size_t branch = 0; branch < sums.size(); ++branch)
        if (sums[branch]) report.items.push_back({segment_id(branch), {}, sums[branch]});
    return report;
}

Report key_sums(Copy& copy, const Mask& mask, const Bytes& from) {
    Report report;
    size_t bytes = 0;
    const auto next =
        copy.each_in(Shelf::Keys, mask, from, [&](const Bytes& id, const Bytes& value) {
            if (report.items.size() >= kPageSums || bytes >= kPageBytes) return false;
            bytes += id.size() + value.size();
            const auto record = decoded<KeyRecord>(value);
            report.items.push_back(
                {id, record.has_buckets ? kv::kPresent : Bytes(), record.digest});
            return true;
        });
    copy.spend(0, bytes);
    return ended_at(std::move(report), next);
}

Report bucket_sums(Copy& copy, const Bytes& id) {
    const Key key(copy, id);
    const bool are_stored = key.record().has_buckets;
    Report report;
    const auto add = [&](const Bytes& below, const Bytes& value) {
        const Bytes bucket = below.slice(id.size(), kBucketBytes);
        if (report.items.empty() || report.items.back().id != bucket)
            report.items.push_back({bucket});
        report.items.back().mark +=
            are_stored ? Copy::sum_in(value) : digest_of(below, decoded<Stored>(value).state);
        return true;
    };
    copy.each_below(are_stored ? Shelf::BucketSums : Shelf::Elements, id, {}, add);
    if (const uint64_t head = digest_of(id, key.record().head.state))
        report.items.push_back({segment_id(kHeadBucket), {}, head});
    return report;
}

Report fetch_cells(Copy& copy, const std::vector<Item>& parts, Bytes from) {
    Page page(copy);
    std::vector<Item>& items = page.report.items;
    for (const Item& part : parts) {
        if (!page.has_room()) return ended_at(std::move(page.report), Bytes());
        const Key key(copy, key_of(part.id));
        add_head(key, items);
        const size_t before = items.size();
        const auto add = [&](const Bytes& id, const Bytes& value) {
            page.count_new_items();
            if (items.size() > before && !page.has_room()) return false;
            items.push_back({id, decoded<Stored>(value).state});
            return true;
        };
        const auto next = key.record().elements ? copy.each_below(Shelf::Elements, part.id,
                                                                  std::exchange(from, {}), add)
                                                : std::nullopt;
        if (next) return ended_at(std::move(page.report), next);
        from = {};
        page.count_new_items();
        ++page.report.number;
    }
    return std::move(page.report);
}

Report unsynced_cells(Copy& copy, const Mask& mask, const Bytes& from) {
    Page page(copy);
    page.report.number = copy.head.unsynced;
    if (copy.head.unsynced == 0) return std::move(page.report);
    const auto next = copy.each_in(Shelf::Unsynced, mask, from, [&](const Bytes& id, const Bytes&) {
        if (!page.has_room()) return false;
        Key key(copy, key_of(id));
        add_cell(key, id, page.report.items);
        page.count_new_items();
        return true;
    });
    return ended_at(std::move(page.report), next);
}

Report tombstones(Copy& copy, const Mask& mask, const Bytes& from, uint64_t until) {
    Page page(copy);
    // The revision of this call is the next that a write will take.
    page.report.number = until ? until : copy.context().revision.value;
    size_t seen = 0;
    const auto add = [&](const Bytes& id, const Bytes& since) {
        if (!page.has_room() || ++seen > kPageSums) return false;
        if (wire::Reader(since).varint() >= page.report.number) return true;
        page.report.items.push_back({id, Key(copy, key_of(id)).stored(id).state});
        page.count_new_items();
        return true;
    };
    const auto next = copy.each_in(Shelf::Tombstones, mask, from, add);
    return ended_at(std::move(page.report), next);
}

}  // namespace asterias::ap
