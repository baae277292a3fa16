#include "tool/fetch/small_data.h"

#include "base/big_endian.h"
#include "base/text.h"
#include "facet/consumer/records.h"
#include "facet/etcd/store.h"
#include "facet/file/events/calls.h"
#include "facet/file/records.h"
#include "facet/mqtt/records.h"
#include "facet/route/owner.h"
#include "facet/topic/records.h"
#include "wire/json/document.h"

namespace asterias::app::fetch {

using edge_application::SmallData, users::Claim;

namespace {

// A wildcard at the end of a resource without a slash also stands for the keys.
void aim_at_bucket(json::Value& resource, const std::string& bucket) {
    for (json::Value& one : resource.items)
        aim_at_bucket(one, bucket);
    const std::string text = resource.text.str();
    const size_t colons = text.find(":::");
    if (colons == text.npos) return;
    const size_t slash = text.find('/', colons);
    resource.text = Bytes::copy(text.substr(0, colons) + ":::" + bucket +
                                (slash != text.npos    ? text.substr(slash)
                                 : text.ends_with('*') ? "*"
                                                       : ""));
}

using Statements = std::vector<json::Value>;

Statements statements_of(const json::Value& policy) {
    if (!policy.has("Statement")) return {};
    const json::Value& listed = policy["Statement"];
    return listed.kind == json::Value::Kind::Array ? listed.items : Statements{listed};
}

bool denies(const json::Value& statement) { return statement.string("Effect") == "Deny"; }

std::string policy_of(const std::string& version, Statements statements) {
    if (statements.empty()) return "";
    json::Object policy;
    if (!version.empty()) policy.add("Version", version);
    const json::Value all{.kind = json::Value::Kind::Array, .items = std::move(statements)};
    return policy.add("Statement", json::Raw{json::document_of(all)}).text();
}

// Clients differ in the order of members, and in whether they put a single value into a list.
std::string meaning_of(const json::Value& value) {
    const bool has_names = value.kind == json::Value::Kind::Object;
    if (!has_names && value.kind != json::Value::Kind::Array) return json::document_of(value);
    std::set<std::string> parts;
    for (size_t i = 0; i < value.items.size(); i += has_names ? 2 : 1)
        if (!has_names)
            parts.insert(meaning_of(value.items[i]));
        else if (value.items[i].text.view() != "Sid")
            parts.insert(json::document_of(value.items[i]) + meaning_of(value.items[i + 1]));
    const std::string all = join_text(parts, ",");
    return !has_names && parts.size() == 1 ? all : "(" + all + ")";
}

}  // namespace

std::string denials_for(const std::string& bucket, std::string_view policy) {
    const json::Value whole = json::parse_or_null(policy);
    Statements denials = statements_of(whole);
    std::erase_if(denials, std::not_fn(denies));
    for (json::Value& one : denials)
        for (size_t i = 0; i + 1 < one.items.size(); i += 2)
            if (const std::string name = one.items[i].text.str();
                name == "Resource" || name == "NotResource")
                aim_at_bucket(one.items[i + 1], bucket);
    return policy_of(whole.string("Version"), std::move(denials));
}

NarrowedPolicy narrowed(std::string_view saved, std::string_view present, bool drops_grants) {
    const json::Value then = json::parse_or_null(saved), now = json::parse_or_null(present);
    const Statements of_then = statements_of(then), of_now = statements_of(now);
    const auto meanings = [](const Statements& all) {
        std::set<std::string> found;
        for (const json::Value& one : all)
            found.insert(meaning_of(one));
        return found;
    };
    const std::set<std::string> meant_then = meanings(of_then), meant_now = meanings(of_now);
    NarrowedPolicy result{std::string(saved)};
    Statements all;
    for (const json::Value& one : of_then)
        if (drops_grants && !denies(one) && !meant_now.contains(meaning_of(one)))
            result.revoked.push_back(json::document_of(one));
        else
            all.push_back(one);
    for (const json::Value& one : of_now)
        if (denies(one) && !meant_then.contains(meaning_of(one))) {
            result.kept.push_back(json::document_of(one));
            all.push_back(one);
        }
    // The later version of the language gives variables their meaning.
    if (!result.revoked.empty() || !result.kept.empty())
        result.text =
            policy_of(std::max(then.string("Version"), now.string("Version")), std::move(all));
    return result;
}

Result<> SmallDataReader::flush() {
    bytes_ = 0;
    if (std::exchange(count_, 0) == 0) return {};
    return take_(members::encode(std::exchange(part_, {})));
}

Result<> SmallDataReader::note_added(size_t bytes) {
    constexpr size_t kPartItems = 128, kPartBytes = size_t{1} << 20;
    bytes_ += bytes;
    ++count_;
    return count_ < kPartItems && bytes_ < kPartBytes ? Result<>() : flush();
}

// A key with a lease stands for a client that was running, so it does not come back.
Result<> SmallDataReader::add_etcd_keys(const Claim& claim) {
    using Section = etcd::Store::Section;
    const Records records = TRY(job_.source.records_of(kv::Facet::Etcd));
    std::vector<etcd::Erasure> erasures;
    TRY(records.for_each<Bytes>(kv::key_of(Section::Erasures),
                                [&](std::string_view key, const Bytes& record) {
                                    erasures.push_back(etcd::erasure_in(key, record));
                                    return Result<>();
                                }));
    const auto add = [&](std::string_view own, const Bytes& record) -> Result<> {
        const Bytes key = Bytes::copy(own.substr(1));
        const etcd::Version version = etcd::version_in(record);
        const auto covers = [&](const etcd::Erasure& one) { return one.covers(key, version); };
        if (!claim.has(key.view()) || version.lease != 0 || std::ranges::any_of(erasures, covers))
            return {};
        const Bytes change = TRY(records.ordered().need<Bytes>(big_endian(version.position)));
        part_.etcd_keys.push_back({key, etcd::value_in_change(change)});
        return note_added(change.size());
    };
    return records.for_each<Bytes>(kv::key_of(Section::Keys, claim.name), add);
}

Result<> SmallDataReader::add_retained(const Claim& claim) {
    const Records records = TRY(job_.source.records_of(kv::Facet::Mqtt));
    const auto add = [&](std::string_view key, const mqtt::Kept& kept) -> Result<> {
        if (!claim.has(key.substr(1))) return {};
        const mqtt::Content& content = kept.content;
        mqtt::Message message =
            content.message
                ? *content.message
                : TRY(records.need<mqtt::Message>(kv::key_of(mqtt::Table::Body, content.body)));
        if (message.expiry_s) {
            const int64_t age_s =
                std::max<int64_t>(0, job_.link.now_ms() - content.stored_ms) / 1000;
            if (age_s >= *message.expiry_s) return {};
            *message.expiry_s -= static_cast<uint32_t>(age_s);
        }
        part_.retained.push_back(std::move(message));
        return note_added(content.bytes);
    };
    const std::string start = claim.name.substr(0, claim.name.size() - claim.is_prefix);
    return records.for_each<mqtt::Kept>(kv::key_of(mqtt::Table::Kept, start), add);
}

Result<> SmallDataReader::add_memos(const users::Application& saved) {
    return job_.source.read_keys([&](const kv::Item& item, bool) -> Result<> {
        if (item.space != kv::Space::Data) return {};
        const auto number = static_cast<uint16_t>(item.database() ^ saved.database);
        if (number >= (saved.is_whole ? kApplicationDatabases : 1)) return {};
        const kv::Memo memo = TRY(kv::decode_record(item.value)).memo;
        if (memo.flags == 0 && memo.marks == 0) return {};
        part_.memos.push_back(
            {static_cast<uint8_t>(number), memo.marks, memo.flags, Bytes::copy(item.user_key())});
        return note_added(item.key.size());
    });
}

Result<> SmallDataReader::add_znodes(const Claim& claim) {
    const std::string& top = claim.name;
    using zookeeper::Node;
    const Records records = TRY(job_.source.records_of(kv::Facet::ZooKeeper));
    const std::string new_top = job_.as == job_.name ? top : "/" + job_.as;
    const auto add = [&](std::string_view key, Node node) -> Result<> {
        if (node.owner != 0) return {};
        const std::string path = zookeeper::path_in(Bytes::copy(key));
        if (node.size > node.data.size())
            node.data = TRY(records.need<Bytes>(kv::key_of(zookeeper::Table::Data, path)));
        part_.znodes.all.push_back({new_top + path.substr(top.size()), node});
        ++znodes;
        return note_added(path.size() + node.size + node.acl.size());
    };
    const std::string key = zookeeper::node_key(top);
    if (const auto node = TRY(records.get_as<Node>(key))) TRY(add(key, *node));
    for (const std::string& prefix : zookeeper::prefixes_below(top))
        TRY(records.for_each<Node>(prefix, add));
    return {};
}

// A copy denies what the original has denied, and admits no other users. It sends no notifications,
// and neither deletes nor locks its files.
Result<> SmallDataReader::add_bucket(const std::string& name, const IsLost& is_lost) {
    const bool is_final = is_lost != nullptr;
    using enum file::Document::Kind;
    using file::Table;
    const Records records = TRY(job_.source.records_of(kv::Facet::Files));
    const auto stored = TRY(records.get_as<file::StoredBucket>(kv::key_of(Table::Bucket, name)));
    policy = {};
    if (!stored) return {};
    SmallData::Bucket bucket{
        stored->shown, stored->versioning,
        TRY(records.get_as<file::Settings>(kv::key_of(Table::Documents, stored->id)))
            .value_or(file::Settings()),
        TRY(records.get_as<file::EventRules>(kv::key_of(Table::EventRules, stored->id)))
            .value_or(file::EventRules())};
    if (job_.as != job_.name) {
        bucket.shown = {job_.as};
        bucket.versioning.has_object_lock = false;
        bucket.events = {};
        std::erase_if(bucket.settings.documents, [](const file::Document& one) {
            return one.kind == Acl || one.kind == Lifecycle;
        });
        for (file::Document& one : bucket.settings.documents)
            if (one.kind == Policy) one.text = denials_for(job_.as, one.text);
    }
    const file::Settings saved = std::exchange(bucket.settings, {});
    policy = narrowed(saved.text_of(Policy), present_.first,
                      present_.second == stored->shown.created_ms);
    for (auto kind = Policy; kind <= Lifecycle; kind = decltype(kind)(std::to_underlying(kind) + 1))
        if (is_final || kind == Lifecycle)
            bucket.settings.documents.push_back({kind, kind == Lifecycle ? ""
                                                       : kind == Policy
                                                           ? policy.text
                                                           : std::string(saved.text_of(kind))});
    if (!interim_policy_.empty()) {
        std::vector<file::Document>& documents = bucket.settings.documents;
        std::erase_if(documents, [](const auto& one) { return one.text.empty(); });
        std::erase_if(documents, [](const auto& one) { return one.kind == Policy; });
        documents.push_back({Policy, is_final ? policy.text : interim_policy_});
    }
    for (const file::EventRule& rule : std::exchange(bucket.events.rules, {}))
        if (is_final && !TRY(is_lost(rule.target))) bucket.events.rules.push_back(rule);
    for (const file::ArrivalRule& rule : std::exchange(bucket.shown.arrivals, {}))
        if (is_final && !TRY(is_lost({false, rule.queue}))) bucket.shown.arrivals.push_back(rule);
    part_.buckets.push_back(bucket);
    part_.versions = {.bucket = bucket.shown.name,
                      .ends_versioning = is_final && !stored->is_versioned(),
                      .lifecycle = std::string(
                          is_final || interim_policy_.empty() ? saved.text_of(Lifecycle) : "")};
    ++count_;
    return flush();
}

Result<> SmallDataReader::add_events(const std::vector<Claim>& claims) {
    using file::Table;
    const Records records = TRY(job_.source.records_of(kv::Facet::Files));
    const auto add = [&](std::string_view, const file::Outbox& outbox) -> Result<> {
        const auto target =
            file::target_in(outbox.queue).value_or(file::EventTarget{false, outbox.queue});
        if (!file::webhook_of(target).empty() ||
            !route::is_claimed(target.name, target.is_topic, claims))
            return {};
        for (uint64_t number = outbox.first; number < outbox.end; ++number) {
            const auto one =
                TRY(records.need<file::Arrival>(kv::key_of(Table::Arrival, outbox.id, number)));
            part_.versions.bucket = job_.as;
            part_.versions.events.push_back({outbox.queue, one.message});
            TRY(note_added(one.message.size()));
        }
        return {};
    };
    return records.for_each<file::Outbox>(kv::key_of(Table::Outbox), add);
}

Result<> SmallDataReader::add_topic(SmallData::Topic topic) {
    part_.topics.push_back(std::move(topic));
    // Each topic takes a transaction, and a request has only some seconds.
    constexpr size_t kWeight = size_t{64} << 10;
    return note_added(kWeight);
}

// These are the offsets of its groups, and those of all groups in its topics. A copy gets only the
// offsets of its groups in its topics.
Result<> SmallDataReader::add_offsets(const std::vector<Claim>& claims) {
    const Records topics = TRY(job_.source.records_of(kv::Facet::Topics));
    const Records coordinator = TRY(job_.source.records_of(kv::Facet::Consumers));
    const auto add = [&](std::string_view key, const consumer::OffsetRecord& record) -> Result<> {
        consumer::Partition partition = consumer::partition_in(key);
        std::string group = consumer::first_name_in(key);
        const bool owns_topic = route::is_claimed(partition.topic, true, claims),
                   owns_group = route::is_claimed(group, true, claims),
                   is_copy = job_.as != job_.name;
        if (!record.committed ||
            (is_copy ? !owns_topic || !owns_group : !owns_topic && !owns_group))
            return {};
        const consumer::Position& position = *record.committed;
        const auto listed =
            TRY(topics.get_as<topic::Listed>(kv::key_of(topic::Table::Name, partition.topic)));
        if (!listed || listed->topic.id != position.topic_id) return {};
        partition.topic_id = owns_topic ? 0 : position.topic_id;
        if (is_copy)
            for (std::string* name : {&group, &partition.topic})
                name->replace(0, job_.name.size(), job_.as);
        part_.offsets.push_back({.sender = {group},
                                 .offsets = {{partition, position.offset, position.metadata}},
                                 .kept_ms = record.kept_ms});
        return note_added(position.metadata.size());
    };
    return coordinator.for_each<consumer::OffsetRecord>(consumer::key_of(consumer::Table::Offset),
                                                        add);
}

}  // namespace asterias::app::fetch
