#include "edge/application/small_data.h"

#include "edge/application/holdings.h"
#include "edge/shared/api.h"
#include "facet/etcd/steps.h"
#include "facet/file/events/calls.h"
#include "facet/file/versions.h"
#include "facet/memcached/items.h"
#include "facet/topic_commands/api.h"
#include "port/co_try.h"
#include "proto/policy/acl.h"

namespace asterias::edge_application {
namespace {

bool is_owned(const SmallData& data, const Owner& owner) {
    using Kind = users::Claim::Kind;
    const std::vector<users::Claim> claims = owner.claims();
    size_t foreign = 0;
    const auto note = [&](Kind kind, std::string_view name) {
        foreign += std::ranges::none_of(claims, [&](const users::Claim& claim) {
            return claim.kind == kind && claim.has(name);
        });
    };
    for (const SmallData::EtcdKey& one : data.etcd_keys)
        note(Kind::Etcd, one.key.view());
    for (const mqtt::Message& one : data.retained)
        note(Kind::Mqtt, one.topic.view());
    for (const SmallData::Bucket& one : data.buckets)
        note(Kind::Bucket, one.shown.name);
    for (const auto& [path, node] : data.znodes.all)
        note(Kind::ZooKeeper, path.substr(0, path.find('/', 1)));
    if (!data.versions.bucket.empty()) note(Kind::Bucket, data.versions.bucket);
    for (const SmallData::Topic& one : data.topics)
        note(Kind::Topic, one.wanted.name);
    for (const consumer::Commit& one : data.offsets)
        foreign += one.offsets.size() != 1;
    for (const SmallData::Memo& one : data.memos)
        foreign += one.database >= (owner.application.is_whole ? kApplicationDatabases : 1);
    return foreign == 0;
}

kv::Command puts_of(const std::vector<SmallData::EtcdKey>& keys) {
    etcd::TxnRequest txn;
    for (const auto& [key, value] : keys)
        txn.success.push_back({.request_put = std::make_unique<etcd::PutRequest>(key, value)});
    return etcd::command_of(etcd::Step::Txn, etcd::Effect::Grows, encode(txn));
}

// Blocks of public access and of ACLs stay. A bucket that has existed all the time gets back no
// grant that has been revoked.
std::string text_to_set(const file::Document& saved, std::string_view present, bool is_same) {
    using Kind = file::Document::Kind;
    if (!present.empty() && (saved.kind == Kind::PublicAccess ||
                             (saved.kind == Kind::Ownership && present == policy::kOwnerEnforced)))
        return std::string(present);
    if (saved.kind != Kind::Acl || !is_same || saved.text.empty() || saved.text == present)
        return saved.text;
    return policy::Acl::parse(saved.text).within(policy::Acl::parse(present)).text();
}

file::DefaultRetention stronger_of(file::DefaultRetention one, file::DefaultRetention other) {
    constexpr uint32_t kDaysOfYear = 365;
    const auto days = [](const auto& rule) { return rule.days + kDaysOfYear * rule.years; };
    const file::RetentionMode mode = std::max(one.mode, other.mode);
    if (days(other) > days(one)) one = other;
    one.mode = mode;
    return one;
}

// Neither object lock nor versioning is turned off.
std::vector<kv::Command> calls_for(const SmallData::Bucket& saved, const file::FoundBucket& found,
                                   const file::Settings& settings) {
    const file::Versioning& present = found.versioning;
    using State = file::Versioning::State;
    const std::string& name = saved.shown.name;
    const file::Versioning& versioning = saved.versioning;
    std::vector<kv::Command> calls{file::command_of(file::SetEventRules{name, saved.events.rules})};
    const auto add = [&calls](const auto& call) { calls.push_back(file::command_of(call)); };
    if (versioning.state != State::Off && present.state != State::Enabled)
        add(file::SetVersioning{name, versioning.state == State::Enabled});
    if (versioning.has_object_lock || present.has_object_lock)
        add(file::SetObjectLock{name, stronger_of(present.retention, versioning.retention)});
    for (const file::Document& document : saved.settings.documents) {
        const std::string_view now = settings.text_of(document.kind);
        std::string text = text_to_set(document, now, found.created_ms == saved.shown.created_ms);
        if (text != now) add(file::SetDocument{name, {document.kind, std::move(text)}});
    }
    for (const file::ArrivalRule& rule : saved.shown.arrivals)
        add(file::SetArrivals{name, rule});
    return calls;
}

template <typename Answer>
port::Task<Result<Answer>> tell_bucket(AdminRunner& admin_runner, std::string bucket,
                                       kv::Command call) {
    const kv::Reply reply = CO_TRY(co_await admin_runner.ask_files(std::move(call)));
    auto answer = file::read<Answer>(reply);
    if (answer) co_return std::move(*answer);
    co_return fail(Errc::Conflict,
                   "the bucket " + bucket + " refuses saved data: " + answer.error().text);
}

// Returns whether the bucket may get the saved `lifecycle`. One that has existed all the time gets
// back no rules that its owner has changed or removed, since they may be why files were lost.
port::Task<Result<bool>> load_bucket(AdminRunner& admin_runner, SmallData::Bucket saved,
                                     std::string lifecycle) {
    const std::string& name = saved.shown.name;
    const kv::Command search = file::command_of(file::FindBucket{name}),
                      read = file::command_of(file::ReadSettings{name});
    const auto found = CO_TRY(co_await tell_bucket<file::FoundBucket>(admin_runner, name, search));
    const auto settings = CO_TRY(co_await tell_bucket<file::Settings>(admin_runner, name, read));
    for (const auto calls = calls_for(saved, found, settings); const auto& call : calls)
        CO_TRY(co_await tell_bucket<file::Nothing>(admin_runner, name, call));
    co_return found.created_ms != saved.shown.created_ms ||
        settings.text_of(file::Document::Kind::Lifecycle) == lifecycle;
}

// The topic keeps its ID, and so the offsets of other users, unless it has too many partitions.
port::Task<Result<void>> load_topic(AdminRunner& admin_runner, SmallData::Topic saved) {
    const topic::Topic& wanted = saved.wanted;
    const edge::TopicPtr present = CO_TRY(co_await admin_runner.find_topic(wanted.name));
    const bool is_too_wide = present && present->partitions > wanted.partitions;
    if (!wanted.is_closed() && (!present || !present->is_closed())) co_return Result<void>();
    if (is_too_wide) CO_TRY(co_await admin_runner.run(api::TopicDelete{wanted.name}));
    if (!wanted.source.empty() && saved.cursor.empty()) {
        const kv::Reply page =
            CO_TRY(co_await admin_runner.run(api::feed_of_keyspace(wanted.source)));
        saved.cursor = kv::from_reply<api::FeedPage>(page).cursor.str();
    }
    co_return co_await admin_runner.store_topic(wanted, !present || is_too_wide, saved.cursor);
}

// An offset in a topic of another user is left out if that topic has been deleted since.
port::Task<Result<void>> load_offset(AdminRunner& admin_runner, consumer::Commit commit) {
    consumer::Partition& partition = commit.offsets.front().partition;
    const edge::TopicPtr topic = CO_TRY(co_await admin_runner.find_topic(partition.topic));
    if (!topic || (partition.topic_id != 0 && partition.topic_id != topic->id))
        co_return Result<void>();
    partition.topic_id = topic->id;
    commit.is_restored = true;
    CO_TRY(co_await admin_runner.write_facet(consumer::command_of(commit)));
    co_return Result<void>();
}

}  // namespace

port::Task<Result<void>> load_for_restore(AdminRunner& admin_runner, Owner owner, Bytes part) {
    auto data = members::decode<SmallData>(part);
    if (!data || !is_owned(*data, owner))
        co_return fail(Errc::InvalidArgument, "the body is no saved data of this application");
    std::vector<kv::Command> memos;
    for (const auto& [number, marks, flags, key] : data->memos)
        memos.push_back(
            memcached::restoration_of({flags, marks}, owner.application.database ^ number, key));
    CO_TRY(co_await admin_runner.write_all(std::move(memos)));
    if (!data->etcd_keys.empty()) {
        kv::Command puts = puts_of(data->etcd_keys);
        const kv::Reply reply = CO_TRY(co_await admin_runner.write_facet(std::move(puts)));
        if (const auto stepped = etcd::stepped_in(reply); !stepped || !*stepped)
            co_return fail(Errc::Conflict, "the etcd keys were refused; see asterias etcd status");
    }
    if (!data->retained.empty()) {
        kv::Command call = command_of(mqtt::Call::Retain, mqtt::Retain{data->retained});
        CO_TRY(co_await admin_runner.write_facet(std::move(call)));
    }
    if (!data->znodes.all.empty()) {
        kv::Command call = command_of(zookeeper::Call::Load, data->znodes);
        CO_TRY(co_await admin_runner.write_facet(std::move(call)));
    }
    for (const SmallData::Bucket& bucket : data->buckets)
        if (!CO_TRY(co_await load_bucket(admin_runner, bucket, data->versions.lifecycle)))
            data->versions.lifecycle.clear();
    if (const std::string& name = data->versions.bucket; !name.empty()) {
        kv::Command call = file::command_of(data->versions);
        CO_TRY(co_await tell_bucket<file::Nothing>(admin_runner, name, std::move(call)));
    }
    for (const SmallData::Topic& topic : data->topics)
        CO_TRY(co_await load_topic(admin_runner, topic));
    for (const consumer::Commit& commit : data->offsets)
        CO_TRY(co_await load_offset(admin_runner, commit));
    co_return Result<void>();
}

}  // namespace asterias::edge_application
