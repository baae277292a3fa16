#include "facet/file/objects.h"

#include "base/ascii.h"
#include "base/big_endian.h"
#include "core/store/lease.h"
#include "facet/file/arrivals.h"
#include "facet/file/blobs.h"
#include "facet/file/buckets.h"
#include "facet/file/envelope.h"

namespace asterias::file {
namespace {

bool is_key(std::string_view key) { return !key.empty() && key.size() <= kKeyBytesMax; }

Entry entry_of(const Name& name, const std::string& key) {
    Entry entry = name.entry;
    entry.key = key;
    return entry;
}

void add_name(Store& store, Bucket& bucket, const std::string& key, const Name& name) {
    store.put_as(key_of(Path{bucket.name, key}), name);
    ++bucket.objects;
    ++store.head.totals.objects;
    bucket.bytes += name.entry.bytes;
    store.head.totals.bytes += name.entry.bytes;
    announce(store, bucket, entry_of(name, key));
}

void remove_name(Store& store, Bucket& bucket, const std::string& key, const Name& name) {
    store.remove(key_of(Path{bucket.name, key}));
    --bucket.objects;
    --store.head.totals.objects;
    bucket.bytes -= name.entry.bytes;
    store.head.totals.bytes -= name.entry.bytes;
}

// Deletes an object. One with chunks keeps them for a grace period, since readers may need them.
void retire(Store& store, Bucket& bucket, const std::string& key, const Name& name) {
    remove_name(store, bucket, key, name);
    const std::string manifest = key_of(Table::Manifest, name.entry.version);
    if (!name.has_blobs) return store.remove(manifest);
    kv::begin_lease(store.run(), manifest, kGraceMs);
    ++store.head.totals.retired;
}

Manifest manifest_of(Store& store, const Name& name) {
    return store.get_as<Manifest>(key_of(Table::Manifest, name.entry.version)).value();
}

Outcome<Entry> commit(Store& store, const Commit& call) {
    StoredBucket* bucket = TRY(check_target(store, call.path, call.headers, call.etag));
    const bool has_blob = call.extent.blob != 0;
    if (call.content.size() > (has_blob ? 0 : kUnchunkedBytesMax)) return refuse(Refusal::Invalid);
    const auto old = TRY(find_if(store, call.path, call.condition));
    TRY(seal(store, call.extent));
    const uint64_t version = has_blob ? call.extent.blob : store.new_id();
    Object object{{call.path.key, version, call.content.size() + call.extent.bytes, store.now_ms(),
                   etag_or_own(call.etag, version)},
                  {call.headers, call.content}};
    if (has_blob) object.manifest.extents.push_back(call.extent);
    return publish(store, bucket->shown, old, object);
}

// Without its envelope, an encrypted object would be served as if it were plain.
void replace_headers(Manifest& manifest, std::vector<Header> headers) {
    const Header* envelope = envelope_header(manifest.headers);
    if (envelope && !envelope_header(headers)) headers.push_back(*envelope);
    manifest.headers = std::move(headers);
}

bool encrypts_by_default(Store& store, const std::string& bucket) {
    return !read_settings(store, {bucket}).value().text_of(Document::Kind::Encryption).empty();
}

struct Found {
    std::string key;
    Name name;
};

std::vector<Found> names_under(Store& store, const Path& prefix, size_t count) {
    const size_t skipped = key_of(Path{prefix.bucket}).size();
    std::vector<Found> found;
    for (const kv::Pair& pair : store.with_prefix(key_of(prefix), count))
        found.push_back(
            {pair.key.suffix(skipped).str(), members::decode<Name>(pair.value).value()});
    return found;
}

Outcome<std::vector<Found>> sources_of(Store& store, const Rename& call) {
    if (!call.is_prefix) {
        const auto one = TRY(find_if(store, call.from, {.is_present = true}));
        TRY(find_if(store, call.to, {.is_absent = !call.replaces}));
        return std::vector<Found>{{call.from.key, *one}};
    }
    if (call.from.bucket == call.to.bucket &&
        (call.from.key.starts_with(call.to.key) || call.to.key.starts_with(call.from.key)))
        return refuse(Refusal::IntoItself);
    auto all = names_under(store, call.from, kRenamedMax + 1);
    if (all.empty()) return refuse(Refusal::NoObject);
    if (!call.replaces && !names_under(store, call.to, 1).empty()) return refuse(Refusal::Exists);
    if (all.size() > kRenamedMax) return refuse(Refusal::TooManyRenamed);
    return all;
}

}  // namespace

Outcome<StoredBucket*> check_target(Store& store, const Path& path,
                                    const std::vector<Header>& headers, std::string_view etag) {
    constexpr size_t kBytesOfHeader = 4;  // added per header, so that empty headers count too
    StoredBucket* bucket = TRY(store.bucket(path.bucket));
    if (!is_key(path.key)) return refuse(Refusal::BadKey);
    if (etag.size() > kTagBytesMax) return refuse(Refusal::Invalid);
    size_t bytes = 0;
    for (const Header& header : headers)
        bytes += kBytesOfHeader + header.name.size() + header.value.size();
    if (bytes > kHeadersBytesMax) return refuse(Refusal::HeadersTooLarge);
    return bucket;
}

Outcome<std::optional<Name>> find_if(Store& store, const Path& path, const Condition& condition) {
    auto name = is_key(path.key) ? store.get_as<Name>(key_of(path)) : std::nullopt;
    if (!name) {
        if (condition.is_present || !condition.etag.empty() || condition.version != 0)
            return refuse(Refusal::NoObject);
        return name;
    }
    if (condition.is_absent) return refuse(Refusal::Exists);
    if ((!condition.etag.empty() && condition.etag != name->entry.etag) ||
        (condition.version != 0 && condition.version != name->entry.version))
        return refuse(Refusal::Changed);
    return name;
}

// S3 clients treat an ETag with a dash as a multipart ETag, and so do not check it as an MD5.
std::string etag_or_own(std::string_view given, uint64_t id) {
    if (!given.empty()) return std::string(given);
    return to_hex(big_endian(id, 16)) + "-1";
}

Entry publish(Store& store, Bucket& bucket, const std::optional<Name>& old, const Object& object) {
    if (old) retire(store, bucket, object.entry.key, *old);
    store.put_as(key_of(Table::Manifest, object.entry.version), object.manifest);
    Name name{!object.manifest.extents.empty(), object.entry};
    name.entry.key.clear();
    add_name(store, bucket, object.entry.key, name);
    return object.entry;
}

void end_grace(Store& store, uint64_t version) {
    const auto manifest = store.get_as<Manifest>(key_of(Table::Manifest, version));
    if (!manifest) return;
    for (const Extent& extent : manifest->extents)
        release(store, extent);
    store.remove(key_of(Table::Manifest, version));
    --store.head.totals.retired;
}

Outcome<Object> stat_object(Store& store, const Stat& call) {
    TRY(store.bucket(call.path.bucket));
    const auto name = TRY(find_if(store, call.path, {.is_present = true}));
    return Object{entry_of(*name, call.path.key), manifest_of(store, *name),
                  name->has_blobs ? striping_of(store) : kv::Striping()};
}

// A refusal discards the blob, so that an earlier attempt still in flight cannot succeed later.
Outcome<Entry> commit_object(Store& store, const Commit& call) {
    const Extent& extent = call.extent;
    if (const auto earlier = held(store, extent.blob)) {
        return Entry{call.path.key, extent.blob, extent.bytes, earlier->committed_ms,
                     etag_or_own(call.etag, extent.blob)};
    }
    auto entry = commit(store, call);
    if (!entry) TRY(abandon_blob(store, AbandonBlob{extent.blob}));
    return entry;
}

Outcome<Entry> copy_object(Store& store, const Copy& call) {
    TRY(store.bucket(call.from.bucket));
    Condition of_source = call.of_source;
    of_source.is_present = true;
    const auto source = TRY(find_if(store, call.from, of_source));
    Object object{entry_of(*source, call.to.key), manifest_of(store, *source)};
    if (call.headers) replace_headers(object.manifest, *call.headers);
    StoredBucket* bucket = TRY(check_target(store, call.to, object.manifest.headers, ""));
    const auto old = TRY(find_if(store, call.to, call.of_target));
    for (const Extent& extent : object.manifest.extents)
        hold(store, extent);
    object.entry.version = store.new_id();
    object.entry.modified_ms = store.now_ms();
    return publish(store, bucket->shown, old, object);
}

Outcome<Count> rename_objects(Store& store, const Rename& call) {
    Bucket& from = TRY(store.bucket(call.from.bucket))->shown;
    Bucket& to = TRY(store.bucket(call.to.bucket))->shown;
    const std::vector<Found> sources = TRY(sources_of(store, call));
    if (call.from == call.to) return Count{1};
    if (from.name != to.name && encrypts_by_default(store, to.name) &&
        !encrypts_by_default(store, from.name))
        return refuse(Refusal::WouldStayPlain);
    const auto target_of = [&call](const Found& source) {
        return call.to.key + source.key.substr(call.from.key.size());
    };
    for (const Found& source : sources)
        if (!is_key(target_of(source))) return refuse(Refusal::BadKey);
    for (const Found& source : sources) {
        const Path target{to.name, target_of(source)};
        if (const auto old = call.replaces ? store.get_as<Name>(key_of(target)) : std::nullopt)
            retire(store, to, target.key, *old);
        remove_name(store, from, source.key, source.name);
        add_name(store, to, target.key, source.name);
    }
    return Count{sources.size()};
}

Outcome<Count> remove_objects(Store& store, const Remove& call) {
    Bucket& bucket = TRY(store.bucket(call.bucket))->shown;
    if (call.keys.size() > kListedMax) return refuse(Refusal::Invalid);
    std::map<std::string, Name> found;
    for (const std::string& key : call.keys)
        if (auto name = TRY(find_if(store, {call.bucket, key}, call.condition)))
            found.emplace(key, std::move(*name));
    for (const auto& [key, name] : found)
        retire(store, bucket, key, name);
    return Count{found.size()};
}

Outcome<Count> remove_prefix(Store& store, const RemovePrefix& call) {
    Bucket& bucket = TRY(store.bucket(call.bucket))->shown;
    std::vector<Found> found = names_under(store, {call.bucket, call.prefix}, kListedMax + 1);
    const bool has_more = found.size() > kListedMax;
    if (has_more) found.pop_back();
    for (const Found& one : found)
        retire(store, bucket, one.key, one.name);
    return Count{found.size(), has_more};
}

}  // namespace asterias::file
