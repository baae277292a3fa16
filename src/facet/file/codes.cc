#include "facet/file/codes.h"

#include "facet/file/objects.h"
#include "facet/file/store.h"

namespace asterias::file {

void renew_stamp_of_codes(Store& store) {
    store.put_as(key_of(Table::Codes), Codes{store.new_id()});
}

FileOutcome<Nothing> set_code(Store& store, const SetCode& call) {
    if (!call.code.is_valid()) return refuse(Refusal::Invalid);
    StoredBucket* bucket = TRY(store.bucket(call.bucket));
    bucket->code = call.code;
    renew_stamp_of_codes(store);
    return Nothing();
}

FileOutcome<Codes> read_codes(Store& store, const ReadCodes& call) {
    Codes codes = store.get_as<Codes>(key_of(Table::Codes)).value_or(Codes());
    if (!call.with_buckets) return codes;
    for (const kv::Pair& pair : store.with_prefix(key_of(Table::Bucket), kBucketsMax)) {
        const auto bucket = members::decode<StoredBucket>(pair.value).value();
        codes.buckets.push_back({bucket.shown.name, bucket.code});
    }
    return codes;
}

FileOutcome<UsedBlobs> list_blobs(Store& store, const ListBlobs& call) {
    constexpr size_t kNamesOfPage = 256;
    const auto first =
        store.with_prefix(key_of(Table::Bucket), 1, key_of(Table::Bucket, call.from.bucket));
    if (first.empty()) return UsedBlobs();
    const auto bucket = members::decode<StoredBucket>(first[0].value).value();
    const std::string& name = bucket.shown.name;
    const std::string from = name == call.from.bucket ? call.from.element : "";
    const kv::Striping striping = striping_of(store);
    UsedBlobs page{.next = BlobCursor{name + '\0'}};
    size_t seen = 0;
    for (const std::string& prefix : {key_of(Path{name}), key_of(Table::Version, bucket.id)})
        for (const kv::Pair& pair : store.with_prefix(prefix, kNamesOfPage + 1, from)) {
            if (++seen > kNamesOfPage || page.blobs.size() >= kNamesOfPage) {
                page.next = {name, pair.key.str()};
                return page;
            }
            const auto version = members::decode<Name>(pair.value).value();
            if (!version.has_blobs || version.entry.bytes < call.bytes_min) continue;
            const Manifest manifest = manifest_of(store, version);
            for (const Extent& extent : manifest.extents)
                if (const auto record = held(store, extent.blob))
                    page.blobs.push_back({extent, striping.groups_of(extent.blob), bucket.code,
                                          version.is_shared || record->holders > 1});
        }
    return page;
}

}  // namespace asterias::file
