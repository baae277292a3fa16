#include "facet/file/objects.h"

#include <tuple>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "core/store/limits.def"
#include "facet/file/buckets.h"
#include "facet/file/codes.h"
#include "facet/file/envelope.h"
#include "facet/file/events/outboxes.h"
#include "facet/file/history.h"
#include "facet/file/versioning.h"

namespace asterias::file {
namespace {

// The rules of file::Folders, by which a protocol shows keys as a tree.

bool has_key_under(Store& store, const Path& prefix, std::string_view from = {}) {
    return !store.with_prefix(key_of(prefix), 1, from).empty();
}

FileOutcome<Nothing> check_condition(const Entry& entry, const Condition& condition) {
    if (condition.is_absent || condition.other_etag == entry.etag) return refuse(Refusal::Exists);
    if ((!condition.etag.empty() && condition.etag != entry.etag) ||
        (condition.version != 0 && condition.version != entry.version))
        return refuse(Refusal::Changed);
    return Nothing();
}

Written add_object(Store& store, StoredBucket& bucket, const std::string& key,
                   const std::optional<Name>& old, const Name& name, EventKind cause,
                   NewHeaders headers = {}) {
    const Name stored = push_version(store, bucket, key, old, name);
    Written written{entry_of(stored, key), shown_id(bucket, stored)};
    announce(store, bucket.shown, written);
    report_event(store, bucket, cause, key, stored, headers);
    return written;
}

uint64_t bytes_in(const Commit& call) {
    return inline_bytes(call.headers, call.content) + call.extent.bytes;
}

// Checks all but `kept`. Call it before the first write.
FileOutcome<Nothing> check_folders(Store& store, const std::string& bucket,
                                   const Folders& folders) {
    for (const std::string& key : folders.absent)
        TRY(find_if(store, {bucket, key}, {.is_absent = true}));
    const Path childless{bucket, folders.childless};
    if (!childless.key.empty() && has_key_under(store, childless, key_of(childless) + '\0'))
        return refuse(Refusal::Exists);
    if (!folders.parent.empty() && !has_key_under(store, {bucket, folders.parent}))
        return refuse(Refusal::NoObject);
    return Nothing();
}

FileOutcome<Written> commit(Store& store, const Commit& call) {
    StoredBucket* bucket = TRY(check_target(store, call.path, call.headers, call.etag));
    const bool has_blob = call.extent.blob != 0;
    if (has_blob ? !call.content.empty() : bytes_in(call) > kUnchunkedBytesMax)
        return refuse(Refusal::Invalid);
    if (call.cause > EventKind::Copy) return refuse(Refusal::Invalid);
    const auto old = TRY(find_if(store, call.path, call.condition));
    TRY(check_folders(store, call.path.bucket, call.folders));
    Object object{.manifest = {call.headers, call.content}};
    object.attributes = TRY(attributes_in(store, *bucket, call.attributes));
    TRY(seal(store, call.extent));
    const uint64_t version = has_blob ? call.extent.blob : store.new_id();
    object.entry = {call.path.key, version, bytes_in(call), store.stamp_ms(),
                    etag_or_own(call.etag, version)};
    if (has_blob) object.manifest.extents.push_back(call.extent);
    Written written = publish(store, *bucket, old, object, call.cause);
    // A repeated commit finds its answer in this record.
    if (has_blob && written.version_id != kLatest)
        store.put_as(key_of(Table::Held, version),
                     Held{1, written.modified_ms, written.version_id});
    return written;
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

void drop_acl(Store& store, Name& name) {
    Labels labels = labels_of(store, name);
    if (!labels.acl.empty()) set_labels(store, name, {std::move(labels.tags)});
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

// Long keys, delete markers and events can take a command beyond what it may write. The overhead of
// a write is set so high that this bound also keeps the command below `effects-records-max`.
bool is_nearly_too_large(const Store& store, size_t removed_key_bytes) {
    constexpr size_t kOverheadOfWrite = 192, kReserveBytes = size_t{8} * 1024 * 1024;
    return store.written_bytes() + removed_key_bytes + store.writes() * kOverheadOfWrite >
           kv::kEffectsBytesMax - kReserveBytes;
}

FileOutcome<std::vector<Found>> sources_of(Store& store, const Rename& call) {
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

// Stores an empty object under the marker's key if no key begins with it. An empty key is skipped.
// A refusal of the marker must not fail the change, which is already made.
void keep_folder(Store& store, const Path& marker) {
    if (!marker.key.empty() && !has_key_under(store, marker))
        std::ignore = commit_object(store, Commit{marker});
}

}  // namespace

FileOutcome<StoredBucket*> check_target(Store& store, const Path& path,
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

FileOutcome<std::optional<Name>> find_if(Store& store, const Path& path,
                                         const Condition& condition) {
    auto name = is_key(path.key) ? store.get_as<Name>(key_of(path)) : std::nullopt;
    if (!name) {
        if (condition.is_present || !condition.etag.empty() || condition.version != 0)
            return refuse(Refusal::NoObject);
        return name;
    }
    TRY(check_condition(name->entry, condition));
    return name;
}

FileOutcome<Name> find_object(Store& store, const StoredBucket& bucket, const std::string& key,
                              VersionId id, const Condition& condition) {
    auto name = find_version(store, bucket, key, id);
    if (id == kLatest && (!name || name->is_marker)) return refuse(Refusal::NoObject);
    if (!name) return refuse(Refusal::NoVersion);
    if (name->is_marker) return refuse(Refusal::IsMarker);
    TRY(check_condition(name->entry, condition));
    return std::move(*name);
}

// S3 clients treat an ETag with a dash as a multipart ETag, and so do not check it as an MD5.
std::string etag_or_own(std::string_view given, uint64_t id) {
    if (!given.empty()) return std::string(given);
    return to_hex(big_endian(id, 16)) + "-1";
}

Written publish(Store& store, StoredBucket& bucket, const std::optional<Name>& old,
                const Object& object, EventKind cause) {
    store.put_as(key_of(Table::Manifest, object.entry.version), object.manifest);
    Name name{.has_blobs = !object.manifest.extents.empty(),
              .entry = object.entry,
              .lock = object.attributes.lock,
              .traits = traits_of(object.manifest.headers)};
    name.entry.key.clear();
    set_labels(store, name, {object.attributes.tags, object.attributes.acl});
    return add_object(store, bucket, object.entry.key, old, name, cause, object.manifest.headers);
}

Manifest manifest_of(Store& store, const Name& name) {
    return store.get_as<Manifest>(key_of(Table::Manifest, name.entry.version)).value();
}

void end_grace(Store& store, uint64_t version) {
    const auto manifest = store.get_as<Manifest>(key_of(Table::Manifest, version));
    if (!manifest) return;
    for (const Extent& extent : manifest->extents)
        release(store, extent);
    store.remove(key_of(Table::Manifest, version));
    --store.head.totals.retired;
}

FileOutcome<Object> stat_object(Store& store, const Stat& call) {
    const StoredBucket& bucket = *TRY(store.bucket(call.path.bucket));
    const std::string& key = call.path.key;
    const auto name = find_object(store, bucket, key, call.version_id, {});
    if (!name && call.finds_markers && bucket.is_versioned())
        if (const auto marker = find_version(store, bucket, key, call.version_id))
            return Object{
                .entry = entry_of(*marker, key), .version_id = marker->id(), .is_marker = true};
    if (!name) return std::unexpected(name.error());
    Labels labels = labels_of(store, *name);
    Manifest manifest = manifest_of(store, *name);
    if (!call.with_parts) manifest.part_checksums = {};
    return Object{.entry = entry_of(*name, key),
                  .manifest = std::move(manifest),
                  .striping = name->has_blobs ? striping_of(store) : kv::Striping(),
                  .version_id = shown_id(bucket, *name),
                  .attributes = {std::move(labels.tags), std::move(labels.acl), name->lock},
                  .is_listened = bucket.reads_listened_ms > store.now_ms()};
}

// A final refusal discards the blob, so that an earlier attempt in flight cannot succeed later.
FileOutcome<Written> commit_object(Store& store, const Commit& call) {
    const uint64_t blob = call.extent.blob;
    if (const auto earlier = held(store, blob))
        return Written{{call.path.key, blob, bytes_in(call), earlier->committed_ms,
                        etag_or_own(call.etag, blob)},
                       earlier->version_id};
    auto written = commit(store, call);
    if (!written && written.error().why != Refusal::Unavailable)
        TRY(abandon_blob(store, AbandonBlob{blob}));
    return written;
}

FileOutcome<Written> copy_object(Store& store, const Copy& call) {
    const StoredBucket& from = *TRY(store.bucket(call.from.bucket));
    const Name source =
        TRY(find_object(store, from, call.from.key, call.version_id, call.of_source));
    Object object{entry_of(source, call.to.key), manifest_of(store, source)};
    if (call.headers) replace_headers(object.manifest, *call.headers);
    StoredBucket* bucket = TRY(check_target(store, call.to, object.manifest.headers, ""));
    const auto old = TRY(find_if(store, call.to, call.of_target));
    Attributes asked =
        call.attributes ? *call.attributes : Attributes{labels_of(store, source).tags};
    object.attributes = TRY(attributes_in(store, *bucket, std::move(asked)));
    for (const Extent& extent : object.manifest.extents)
        hold(store, extent);
    if (source.has_blobs && from.code != bucket->code) renew_stamp_of_codes(store);
    object.entry.version = store.new_id();
    object.entry.modified_ms = store.stamp_ms();
    return publish(store, *bucket, old, object, EventKind::Copy);
}

FileOutcome<Count> rename_objects(Store& store, const Rename& call) {
    StoredBucket& from = *TRY(store.bucket(call.from.bucket));
    StoredBucket& to = *TRY(store.bucket(call.to.bucket));
    const std::vector<Found> sources = TRY(sources_of(store, call));
    if (call.from == call.to) return Count{1};
    if (&from != &to && encrypts_by_default(store, call.to.bucket) &&
        !encrypts_by_default(store, call.from.bucket))
        return refuse(Refusal::WouldStayPlain);
    TRY(check_folders(store, call.to.bucket, call.folders));
    const auto target_of = [&call](const Found& source) {
        return call.to.key + source.key.substr(call.from.key.size());
    };
    for (const Found& source : sources)
        if (!is_key(target_of(source))) return refuse(Refusal::BadKey);
    const Lock lock = TRY(attributes_in(store, to, {})).lock;
    for (const Found& source : sources) {
        const Path target{call.to.bucket, target_of(source)};
        const auto old = call.replaces ? store.get_as<Name>(key_of(target)) : std::nullopt;
        Name moved = take_object(store, from, source.key, source.name);
        moved.lock = lock;
        drop_acl(store, moved);
        // Versions and lifecycle rules count from the time at which it became the key's object.
        if (to.is_versioned() || to.visit_ms != 0) moved.entry.modified_ms = store.stamp_ms();
        add_object(store, to, target.key, old, moved, EventKind::Copy);
    }
    if (from.code != to.code) renew_stamp_of_codes(store);
    keep_folder(store, {call.from.bucket, call.folders.kept});
    return Count{sources.size()};
}

FileOutcome<Count> remove_objects(Store& store, const Remove& call) {
    StoredBucket& bucket = *TRY(store.bucket(call.bucket));
    if (call.keys.size() > kListedMax) return refuse(Refusal::Invalid);
    TRY(check_folders(store, call.bucket, call.folders));
    std::map<std::string, Name> found;
    for (const std::string& key : call.keys)
        if (auto name = TRY(find_if(store, {call.bucket, key}, call.condition)))
            found.emplace(key, std::move(*name));
    for (const auto& [key, name] : found)
        delete_current(store, bucket, key, name);
    if (!found.empty()) keep_folder(store, {call.bucket, call.folders.kept});
    return Count{found.size()};
}

FileOutcome<Count> remove_prefix(Store& store, const RemovePrefix& call) {
    StoredBucket& bucket = *TRY(store.bucket(call.bucket));
    const size_t count = std::clamp<uint64_t>(call.count, 1, kRenamedMax);
    const std::vector<Found> found = names_under(store, {call.bucket, call.prefix}, count + 1);
    size_t removed = 0, key_bytes = 0;
    for (const Found& one : found) {
        if (removed == count || is_nearly_too_large(store, key_bytes)) break;
        delete_current(store, bucket, one.key, one.name);
        key_bytes += call.bucket.size() + one.key.size();
        ++removed;
    }
    if (removed > 0) keep_folder(store, {call.bucket, call.kept});
    return Count{removed, removed < found.size()};
}

}  // namespace asterias::file
