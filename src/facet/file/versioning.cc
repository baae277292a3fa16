#include "facet/file/versioning.h"

#include <chrono>
#include <deque>

#include "facet/file/buckets.h"
#include "facet/file/events/outboxes.h"
#include "facet/file/history.h"
#include "facet/file/objects.h"

namespace asterias::file {
namespace {

int64_t end_of_retention(const DefaultRetention& retention, int64_t from_ms) {
    namespace chrono = std::chrono;
    const chrono::sys_days today{chrono::days(from_ms / kDayMs)};
    const chrono::sys_days later(chrono::year_month_day(today) + chrono::years(retention.years));
    return from_ms + ((later - today).count() + int64_t{retention.days}) * kDayMs;
}

bool extends(const Retention& next, const Retention& old) {
    return next.mode == old.mode && next.until_ms >= old.until_ms;
}

FileOutcome<Nothing> check_labels(const Tags& tags, std::string_view acl) {
    size_t bytes = 0;
    for (const Header& tag : tags)
        bytes += 1 + tag.name.size() + tag.value.size();
    if (bytes > kTagsBytesMax || acl.size() > kAclBytesMax) return refuse(Refusal::Invalid);
    return Nothing();
}

bool meets_conditions(const Name& name, const Deletion& deletion) {
    if (name.is_marker) return !deletion.is_conditional();
    const Entry& entry = name.entry;
    return (deletion.etag.empty() || deletion.etag == entry.etag) &&
           deletion.bytes.value_or(entry.bytes) == entry.bytes &&
           deletion.modified_second.value_or(entry.modified_ms / 1000) == entry.modified_ms / 1000;
}

void report_amendment(Store& store, const StoredBucket& bucket, const Amend& call,
                      const Name& name) {
    const auto report = [&](EventKind kind) {
        report_event(store, bucket, kind, call.path.key, name);
    };
    if (call.tags) report(call.tags->empty() ? EventKind::DeleteTags : EventKind::PutTags);
    if (call.acl) report(EventKind::PutAcl);
    if (call.retention) report(EventKind::PutRetention);
    if (call.hold) report(EventKind::PutLegalHold);
}

// Reads the records with a prefix in batches. The batches grow, and start small again after a jump,
// so that few records are read in vain.
class RecordCursor {
public:
    RecordCursor(Store& store, std::string prefix) : store_(store), prefix_(std::move(prefix)) {}

    // Returns the next record, or null at the end.
    const kv::Pair* peek() {
        if (ahead_.empty() && has_more_) {
            const std::vector<kv::Pair> found = store_.with_prefix(prefix_, batch_, from_);
            ahead_.assign(found.begin(), found.end());
            has_more_ = found.size() == batch_;
            if (has_more_) from_ = found.back().key.str() + '\0';
            batch_ *= 2;
        }
        return ahead_.empty() ? nullptr : &ahead_.front();
    }
    // Requires: peek() has returned a record.
    Name take() {
        Name name = members::decode<Name>(ahead_.front().value).value();
        ahead_.pop_front();
        return name;
    }
    void skip_to(std::string key) {
        while (!ahead_.empty() && ahead_.front().key.view() < key)
            ahead_.pop_front();
        if (key <= from_) return;
        from_ = std::move(key);
        batch_ = kFirstBatch;
    }

private:
    static constexpr size_t kFirstBatch = 2;

    Store& store_;
    const std::string prefix_;
    std::string from_;  // where the next batch begins
    std::deque<kv::Pair> ahead_;
    size_t batch_ = kFirstBatch;
    bool has_more_ = true;
};

// Merges the current objects with the other versions into one page.
class VersionLister {
public:
    VersionLister(Store& store, const StoredBucket& bucket, const ListVersions& call)
        : store_(store),
          bucket_(bucket),
          call_(call),
          objects_(store, key_of(Path{call.bucket, call.prefix})),
          others_(store, versions_prefix(bucket, call.prefix)) {}

    Versions list() {
        page_.state = bucket_.versioning.state;
        start();
        while (!page_.has_more && (objects_.peek() || others_.peek()))
            take_next();
        return std::move(page_);
    }

private:
    void start() {
        const std::string& key = call_.after;
        if (const auto prefix = folded(call_.prefix, call_.delimiter, key)) return skip(*prefix);
        const uint64_t position = position_of_marker();
        objects_.skip_to(key_of(Path{call_.bucket, key}) + '\0');
        others_.skip_to(version_key(bucket_, key, position) + '\0');
        // An older version has become the latest if the listed ones were deleted meanwhile.
        if (position == 0 || !key.starts_with(call_.prefix)) return;
        const auto latest = find_version(store_, bucket_, key, kLatest);
        if (latest && latest->sequence < position && has_room()) add(key, *latest);
    }

    // The position of a deleted null version is unknown, so its key is listed from the start.
    uint64_t position_of_marker() {
        if (call_.after_id != kNullVersion) return call_.after_id;
        const auto name = find_version(store_, bucket_, call_.after, kNullVersion);
        return name ? name->sequence : kTopPosition;
    }

    void take_next() {
        if (!has_room()) return;
        const kv::Pair *object = objects_.peek(), *other = others_.peek();
        const size_t skipped = key_of(Path{call_.bucket}).size();
        const std::string object_key = object ? object->key.suffix(skipped).str() : "";
        const std::string other_key = other ? key_in_version_key(other->key.view()) : "";
        const bool is_object = object && (!other || object_key <= other_key);
        const std::string& key = is_object ? object_key : other_key;
        const auto prefix = folded(call_.prefix, call_.delimiter, key);
        if (!prefix) return add(key, (is_object ? objects_ : others_).take());
        page_.last = page_.prefixes.emplace_back(*prefix);
        page_.last_id = kLatest;
        skip(*prefix);
    }

    bool has_room() {
        page_.has_more = page_.versions.size() + page_.prefixes.size() >=
                         std::min<uint64_t>(call_.count, kListedMax);
        return !page_.has_more;
    }

    void add(const std::string& key, const Name& name) {
        page_.versions.push_back({entry_of(name, key), name.id(), name.is_marker,
                                  name.noncurrent_ms, name.lock, name.traits});
        page_.last = key;
        page_.last_id = name.sequence == 0 ? kNullVersion : name.sequence;
    }

    void skip(const std::string& prefix) {
        objects_.skip_to(kv::after_prefix(Bytes::copy(key_of(Path{call_.bucket, prefix}))).str());
        others_.skip_to(kv::after_prefix(Bytes::copy(versions_prefix(bucket_, prefix))).str());
    }

    Store& store_;
    const StoredBucket& bucket_;
    const ListVersions& call_;
    RecordCursor objects_, others_;
    Versions page_;
};

// Runs one deletion, unless its conditions or a lock forbid it.
Deleted delete_version(Store& store, StoredBucket& bucket, const Deletion& deletion) {
    if (!is_key(deletion.key)) return {Refusal::BadKey};
    const auto name = find_version(store, bucket, deletion.key, deletion.version_id);
    if (name && !meets_conditions(*name, deletion)) return {Refusal::Changed};
    if (!name && (deletion.version_id != kLatest || deletion.is_conditional()))
        return {.version_id = deletion.version_id};
    if (deletion.version_id == kLatest) {
        const auto object = name && !name->is_marker ? name : std::nullopt;
        const auto marker = delete_current(store, bucket, deletion.key, object);
        return {std::nullopt, marker ? marker->id() : kLatest, marker.has_value(), name.has_value(),
                marker && !object};
    }
    if (name->lock.hold == LegalHold::On ||
        is_retained(store, name->lock.retention, deletion.bypasses))
        return {Refusal::Locked};
    destroy_version(store, bucket, deletion.key, *name);
    return {std::nullopt, deletion.version_id, name->is_marker, true};
}

}  // namespace

bool is_retained(const Store& store, const Retention& retention, bool bypasses) {
    if (retention.mode == RetentionMode::None) return false;
    if (retention.mode == RetentionMode::Governance && bypasses) return false;
    return retention.until_ms > store.surely_passed_ms();
}

FileOutcome<Nothing> set_versioning(Store& store, const SetVersioning& call) {
    Versioning& versioning = TRY(store.bucket(call.bucket))->versioning;
    if (versioning.has_object_lock && !call.is_enabled) return refuse(Refusal::BadBucketState);
    versioning.state = call.is_enabled ? Versioning::State::Enabled : Versioning::State::Suspended;
    return Nothing();
}

FileOutcome<Nothing> set_object_lock(Store& store, const SetObjectLock& call) {
    Versioning& versioning = TRY(store.bucket(call.bucket))->versioning;
    if (versioning.state != Versioning::State::Enabled) return refuse(Refusal::BadBucketState);
    if (call.retention.years > kRetentionYearsMax) return refuse(Refusal::Invalid);
    versioning.has_object_lock = true;
    versioning.retention = call.retention;
    return Nothing();
}

FileOutcome<Attributes> attributes_in(Store& store, const StoredBucket& bucket, Attributes asked) {
    TRY(check_labels(asked.tags, asked.acl));
    const Versioning& versioning = bucket.versioning;
    if (asked.lock != Lock() && !versioning.has_object_lock) return refuse(Refusal::NoObjectLock);
    if (asked.lock.retention.mode != RetentionMode::None ||
        versioning.retention.mode == RetentionMode::None)
        return asked;
    // A retention that counted from an unchecked clock could end early.
    if (store.surely_passed_ms() == 0) return refuse(Refusal::Unavailable);
    asked.lock.retention = {versioning.retention.mode,
                            end_of_retention(versioning.retention, store.stamp_ms())};
    return asked;
}

FileOutcome<Written> amend_version(Store& store, const Amend& call) {
    StoredBucket& bucket = *TRY(store.bucket(call.path.bucket));
    if ((call.retention || call.hold) && !bucket.versioning.has_object_lock)
        return refuse(Refusal::NoObjectLock);
    Name name = TRY(find_object(store, bucket, call.path.key, call.version_id, call.condition));
    Lock& lock = name.lock;
    if (call.retention && !extends(*call.retention, lock.retention) &&
        is_retained(store, lock.retention, call.bypasses))
        return refuse(Refusal::Locked);
    lock = {call.retention.value_or(lock.retention), call.hold.value_or(lock.hold)};
    if (call.tags || call.acl) {
        const Labels old = labels_of(store, name);
        const Labels labels{call.tags.value_or(old.tags), call.acl.value_or(old.acl)};
        TRY(check_labels(labels.tags, labels.acl));
        set_labels(store, name, labels);
    }
    rewrite_version(store, bucket, call.path.key, name);
    report_amendment(store, bucket, call, name);
    bucket.has_changed = true;
    return Written{entry_of(name, call.path.key), shown_id(bucket, name)};
}

FileOutcome<kv::Page<Deleted>> delete_versions(Store& store, const Delete& call) {
    StoredBucket& bucket = *TRY(store.bucket(call.bucket));
    if (call.deletions.size() > kListedMax) return refuse(Refusal::Invalid);
    kv::Page<Deleted> results;
    results.items.reserve(call.deletions.size());
    for (const Deletion& deletion : call.deletions)
        results.items.push_back(delete_version(store, bucket, deletion));
    return results;
}

FileOutcome<Versions> list_versions(Store& store, const ListVersions& call) {
    const StoredBucket& bucket = *TRY(store.bucket(call.bucket));
    return VersionLister(store, bucket, call).list();
}

}  // namespace asterias::file
