#include "facet/file/events/rules.h"

#include <set>

#include "facet/file/arrivals.h"
#include "facet/file/history.h"

namespace asterias::file {
namespace {

// The rules have their own record, because each write of an object rewrites that of the bucket.
const EventRules& event_rules_of(Store& store, const StoredBucket& bucket) {
    const auto [found, is_new] = store.event_rules.try_emplace(bucket.id);
    if (is_new && bucket.has_event_rules)
        found->second = store.get_as<EventRules>(key_of(Table::EventRules, bucket.id)).value();
    return found->second;
}

std::vector<Header> metadata_in(std::span<const Header> headers) {
    std::vector<Header> metadata;
    for (const Header& header : headers)
        if (header.name == "content-type" || header.name.starts_with("x-amz-meta-"))
            metadata.push_back(header);
    return metadata;
}

}  // namespace

FileOutcome<Nothing> set_event_rules(Store& store, const SetEventRules& call) {
    StoredBucket& bucket = *TRY(store.bucket(call.bucket));
    const std::string key = key_of(Table::EventRules, bucket.id);
    bucket.has_event_rules = !call.rules.empty();
    bucket.has_event_rules ? store.put_as(key, EventRules{call.rules}) : store.remove(key);
    return Nothing();
}

FileOutcome<EventRules> read_event_rules(Store& store, const ReadEventRules& call) {
    const StoredBucket& bucket = *TRY(store.bucket(call.bucket));
    return event_rules_of(store, bucket);
}

void report_event(Store& store, const StoredBucket& bucket, EventKind kind, const std::string& key,
                  const Name& name, std::span<const Header> headers) {
    if (!bucket.has_event_rules) return;
    const bool is_removal = kind == EventKind::Delete || kind == EventKind::Marker;
    if (is_removal && store.is_expiring)
        kind = kind == EventKind::Delete ? EventKind::ExpiryDelete : EventKind::ExpiryMarker;
    const uint64_t sequence = store.new_id();
    // MinIO's rules may overlap, and each of their targets still gets one message.
    std::set<std::string> served;
    for (const EventRule& rule : event_rules_of(store, bucket).rules) {
        if (!key.starts_with(rule.prefix) || !key.ends_with(rule.suffix)) continue;
        const std::string_view event_name = event_name_for(rule, kind);
        if (event_name.empty()) continue;
        const std::string outbox = outbox_of(rule.target);
        if (rule.is_minio && !served.insert(outbox).second) continue;
        const Event event{.name = std::string(event_name),
                          .rule = rule.id,
                          .is_minio = rule.is_minio,
                          .path = {bucket.shown.name, key},
                          .bytes = name.entry.bytes,
                          .etag = is_removal ? "" : name.entry.etag,
                          .version_id = shown_id(bucket, name),
                          .sequence = sequence,
                          .time_ms = store.now_ms(),
                          .metadata = rule.is_minio ? metadata_in(headers) : std::vector<Header>()};
        add_to_outbox(store, outbox, members::encode(event));
    }
}

}  // namespace asterias::file
