#include "facet/file/reinstating.h"

#include "facet/file/buckets.h"
#include "facet/file/events/outboxes.h"
#include "facet/file/history.h"
#include "facet/file/lifecycle/schedule.h"
#include "facet/file/multipart.h"
#include "facet/file/objects.h"
#include "facet/file/versioning.h"
#include "proto/policy/acl.h"

namespace asterias::file {
namespace {

using Step = Reinstate::Step;

bool is_protected(const Store& store, const Name& name) {
    return name.lock.hold == LegalHold::On || is_retained(store, name.lock.retention, false);
}

Lock stronger_of(const Store& store, const Lock& present, Lock saved) {
    if (present.hold == LegalHold::On) saved.hold = LegalHold::On;
    if (is_retained(store, present.retention, false))
        saved.retention = {std::max(saved.retention.mode, present.retention.mode),
                           std::max(saved.retention.until_ms, present.retention.until_ms)};
    return saved;
}

// A version that the bucket still has gets back no grant that has been revoked.
Labels narrower_of(const Labels& present, Labels saved) {
    if (!saved.acl.empty() && saved.acl != present.acl)
        saved.acl = policy::Acl::parse(saved.acl).within(policy::Acl::parse(present.acl)).text();
    return saved;
}

FileOutcome<Nothing> keep_version(Store& store, StoredBucket& bucket, const Step& step, Name name) {
    const Bytes before = members::encode(name);
    name.lock = stronger_of(store, name.lock, step.name.lock);
    if (name.noncurrent_ms != 0 && step.name.noncurrent_ms != 0)
        name.noncurrent_ms = step.name.noncurrent_ms;
    const Labels present = labels_of(store, name), labels = narrower_of(present, step.labels);
    if (members::encode(present) != members::encode(labels)) {
        set_labels(store, name, labels);
        bucket.has_changed = true;
    }
    if (members::encode(name) != before) rewrite_version(store, bucket, step.key, name);
    return Nothing();
}

FileOutcome<Nothing> write_version(Store& store, StoredBucket& bucket, const Step& step,
                                   const std::optional<Name>& old) {
    const bool is_same = old && is_same_version(*old, step.name);
    if (old && !is_same && is_protected(store, *old)) return refuse(Refusal::Locked);
    if (is_same && old->entry.version == step.upload) return Nothing();
    Name name = step.name;
    Manifest manifest = step.manifest;
    manifest.extents.clear();
    if (step.upload != 0)
        manifest.extents =
            TRY(take_parts(store, {bucket.shown.name, step.key}, step.upload, name.entry.bytes));
    const Labels labels = is_same ? narrower_of(labels_of(store, *old), step.labels) : step.labels;
    if (old) destroy_version(store, bucket, step.key, *old);
    if (is_same) name.lock = stronger_of(store, old->lock, name.lock);
    name.has_blobs = !manifest.extents.empty();
    name.is_shared = false;
    name.labels = 0;
    set_labels(store, name, labels);
    store.head.last_id = std::max(store.head.last_id, name.sequence);
    if (!name.is_marker) {
        name.entry.version = step.upload != 0 ? step.upload : store.new_id();
        store.put_as(key_of(Table::Manifest, name.entry.version), manifest);
    }
    insert_version(store, bucket, step.key, name);
    return Nothing();
}

FileOutcome<Nothing> cover_versions(Store& store, StoredBucket& bucket, const Step& step,
                                    const std::optional<Name>& saved) {
    const Path path{bucket.shown.name, step.key};
    const auto current = TRY(find_if(store, path, {}));
    if (step.name.is_marker) {
        if (current) delete_current(store, bucket, step.key, current);
        return Nothing();
    }
    if (saved && saved->noncurrent_ms == 0) return Nothing();
    const Attributes attributes{step.labels.tags, step.labels.acl, step.name.lock};
    TRY(copy_object(store, {path, path, {}, {}, {}, step.name.id(), attributes}));
    return Nothing();
}

FileOutcome<Nothing> take_step(Store& store, StoredBucket& bucket, const Step& step) {
    if (!is_key(step.key)) return refuse(Refusal::BadKey);
    if (step.name.id() == kLatest || (step.name.sequence != 0 && !bucket.is_versioned()))
        return refuse(Refusal::BadBucketState);
    const auto old = find_version(store, bucket, step.key, step.name.id());
    if (step.kind == Step::Kind::Write) return write_version(store, bucket, step, old);
    if (step.kind == Step::Kind::Cover) return cover_versions(store, bucket, step, old);
    if (step.kind == Step::Kind::Keep) {
        if (!old || !is_same_version(*old, step.name)) return refuse(Refusal::Changed);
        return keep_version(store, bucket, step, *old);
    }
    if (old && is_protected(store, *old)) return refuse(Refusal::Locked);
    if (old) destroy_version(store, bucket, step.key, *old);
    return Nothing();
}

}  // namespace

FileOutcome<Nothing> reinstate(Store& store, const Reinstate& call) {
    StoredBucket& bucket = *TRY(store.bucket(call.bucket));
    if (call.steps.size() + call.events.size() > kListedMax) return refuse(Refusal::Invalid);
    store.is_silent = true;
    for (const Step& step : call.steps)
        TRY(take_step(store, bucket, step));
    Versioning& versioning = bucket.versioning;
    if (call.ends_versioning && versioning.state == Versioning::State::Suspended &&
        versioning.history == History())
        versioning.state = Versioning::State::Off;
    if (!call.lifecycle.empty()) {
        TRY(set_document(store, {call.bucket, {Document::Kind::Lifecycle, call.lifecycle}}));
        pause_schedule(store, bucket);
    }
    for (const auto& [outbox, message] : call.events) {
        if (target_in(outbox) && !members::decode<Event>(message)) return refuse(Refusal::Invalid);
        add_to_outbox(store, outbox, message);
    }
    return Nothing();
}

}  // namespace asterias::file
