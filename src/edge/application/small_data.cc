#include "edge/application/small_data.h"

#include "edge/application/holdings.h"
#include "facet/etcd/steps.h"
#include "facet/file/events/calls.h"
#include "facet/file/versions.h"
#include "port/co_try.h"

namespace asterias::edge_application {
namespace {

bool is_owned(const SmallData& data, const std::vector<users::Claim>& claims) {
    using Kind = users::Claim::Kind;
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
    return foreign == 0;
}

kv::Command puts_of(const std::vector<SmallData::EtcdKey>& keys) {
    etcd::TxnRequest txn;
    for (const auto& [key, value] : keys)
        txn.success.push_back({.request_put = std::make_unique<etcd::PutRequest>(key, value)});
    return etcd::command_of(etcd::Step::Txn, etcd::Effect::Grows, encode(txn));
}

std::vector<kv::Command> calls_for(const SmallData::Bucket& saved) {
    using State = file::Versioning::State;
    const std::string& name = saved.shown.name;
    const file::Versioning& versioning = saved.versioning;
    std::vector<kv::Command> calls{file::command_of(file::SetEventRules{name, saved.events.rules})};
    const auto add = [&calls](const auto& call) { calls.push_back(file::command_of(call)); };
    if (versioning.state != State::Off)
        add(file::SetVersioning{name, versioning.state == State::Enabled});
    if (versioning.has_object_lock) add(file::SetObjectLock{name, versioning.retention});
    for (const file::Document& document : saved.settings.documents)
        add(file::SetDocument{name, document});
    for (const file::ArrivalRule& rule : saved.shown.arrivals)
        add(file::SetArrivals{name, rule});
    return calls;
}

// A bucket that has existed all the time keeps its present settings.
port::Task<Result<void>> load_bucket(AdminRunner& admin_runner, SmallData::Bucket saved) {
    kv::Command search = file::command_of(file::FindBucket{saved.shown.name});
    const kv::Reply found = CO_TRY(co_await admin_runner.ask_files(std::move(search)));
    const auto present = file::read<file::FoundBucket>(found);
    if (present && present->created_ms == saved.shown.created_ms) co_return Result<void>();
    for (const auto calls = calls_for(saved); const kv::Command& call : calls) {
        const kv::Reply reply = CO_TRY(co_await admin_runner.ask_files(call));
        if (const auto answer = file::read<file::Nothing>(reply); !answer)
            co_return fail(Errc::Conflict, "the bucket " + saved.shown.name +
                                               " refuses a saved setting: " + answer.error().text);
    }
    co_return Result<void>();
}

}  // namespace

port::Task<Result<void>> load_for_restore(AdminRunner& admin_runner, Owner owner, Bytes part) {
    const auto data = members::decode<SmallData>(part);
    if (!data || !is_owned(*data, owner.claims()))
        co_return fail(Errc::InvalidArgument, "the body is no saved data of this application");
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
        CO_TRY(co_await load_bucket(admin_runner, bucket));
    co_return Result<void>();
}

}  // namespace asterias::edge_application
