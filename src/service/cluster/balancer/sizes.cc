#include "service/cluster/balancer/sizes.h"

#include "facet/chunk/calls.h"
#include "facet/file/records.h"
#include "facet/topic/records.h"

namespace asterias::node {
namespace {

// The collection of a facet in a view. The arguments are keys without the collection's prefix.
struct FacetRows {
    port::EngineSnapshot& view;
    std::string prefix;

    template <typename Table>
    std::string end_of(Table table) const {
        return prefix + static_cast<char>(std::to_underlying(table) + 1);
    }
    template <typename Table>
    Result<std::vector<port::KeyValue>> scan(Table table, std::string_view from,
                                             size_t count) const {
        return view.scan(prefix + kv::key_of(table, from), end_of(table), {.entries = count});
    }
};

Result<uint64_t> bytes_of_partitions(const FacetRows& rows) {
    constexpr size_t kTopicsOfPage = 1024;
    uint64_t bytes = 0;
    for (std::string from;;) {
        const auto page = TRY(rows.scan(topic::Table::Name, from, kTopicsOfPage));
        for (const port::KeyValue& row : page) {
            const auto defined = members::decode<topic::Definition>(row.value);
            for (int32_t index = 0; defined && index < defined->partitions; ++index) {
                if (!defined->holds(index)) continue;
                const std::string key =
                    topic::partition_prefix(topic::Table::Small, defined->id, index) +
                    kv::key_of(topic::Part::Head);
                const auto head = TRY(rows.view.get(rows.prefix + key));
                if (head)
                    bytes += members::decode<topic::Head>(*head).value_or(topic::Head()).bytes;
            }
        }
        if (page.size() < kTopicsOfPage) return bytes;
        from = page.back().key.suffix(rows.prefix.size() + 1).str() + '\0';
    }
}

uint64_t mean_bytes_of(const std::vector<port::KeyValue>& rows) {
    uint64_t bytes = 0;
    for (const auto& [key, value] : rows)
        bytes += kv::counted_bytes(key.view(), value.size());
    return bytes / std::max<size_t>(rows.size(), 1);
}

// Each object has a name and a manifest, which holds the content of a small object. The manifests
// are ordered by their age, so the sample takes some of every age.
Result<uint64_t> bytes_of_objects(const FacetRows& rows, const file::Head& head) {
    constexpr uint64_t kPlaces = 32, kRowsOfPlace = 4;
    constexpr auto kManifest = file::Table::Manifest;
    const auto oldest = TRY(rows.scan(kManifest, "", 1));
    if (oldest.empty()) return 0;
    const uint64_t first = from_big_endian(oldest[0].key.view().substr(rows.prefix.size() + 1));
    const uint64_t step = (head.last_id - first) / kPlaces;
    std::vector<port::KeyValue> sample;
    for (uint64_t place = 0; place < kPlaces; ++place) {
        const auto found =
            TRY(rows.scan(kManifest, big_endian(first + place * step), kRowsOfPlace));
        for (const port::KeyValue& row : found)
            if (sample.empty() || sample.back().key < row.key) sample.push_back(row);
    }
    const auto names = TRY(rows.scan(file::Table::Name, "", kPlaces));
    return (head.totals.objects + head.history.versions) *
           (mean_bytes_of(sample) + mean_bytes_of(names));
}

}  // namespace

Result<replica::Estimate> size_of_replica(port::EngineSnapshot& view, GroupId group,
                                          KeyspaceId keyspace, kv::Facet facet) {
    if (!kv::is_log(facet) && !kv::is_chunks(facet) && facet != kv::Facet::Files)
        return replica::estimate_bytes(view, group, keyspace, facet);
    const Bytes key = kv::data_key(keyspace, kv::kFacetDatabase, kv::kFacetKey.view());
    const auto stored = TRY(view.get(key.view()));
    const std::string_view id = stored ? kv::collection_of(stored->view()) : "";
    if (id.empty()) return replica::Estimate{};
    const Bytes head = TRY(kv::decode_record(*stored)).value.suffix(kv::kCollectionHeadBytes);
    const FacetRows rows{view, kv::element_prefix(kv::Space::Elements, key, id).str()};
    uint64_t bytes = kv::counted_bytes(key.view(), stored->size());
    if (kv::is_log(facet))
        bytes += TRY(bytes_of_partitions(rows));
    else if (kv::is_chunks(facet))
        bytes += members::decode<chunk::Usage>(head).value_or(chunk::Usage()).bytes;
    else
        bytes +=
            TRY(bytes_of_objects(rows, members::decode<file::Head>(head).value_or(file::Head())));
    return replica::Estimate{bytes};
}

}  // namespace asterias::node
