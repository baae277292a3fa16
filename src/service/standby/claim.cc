#include "service/standby/claim.h"

#include "core/catalogue/restore.h"
#include "core/standby/group.h"
#include "core/stream/types.h"
#include "service/node/identity/keyspaces.h"
#include "service/node/shard/node_shard.h"

namespace asterias::standby {
namespace {

constexpr int kStoreTries = 8;
constexpr Duration kSystemTimeout = seconds(5);

struct VersionedRecord {
    int64_t version = 0;
    Record record{};
};

kv::Command if_version(std::string_view key, int64_t version) {
    kv::Command command = on_key(kv::Op::IfVersion, key);
    command.number = version;
    return command;
}

// The reply is an array, or nil if a version has changed. A full disk must not prevent a promotion.
port::Task<Result<kv::Reply>> run_in_system(node::ClusterAccess& access,
                                            std::vector<kv::Command> commands) {
    kv::Command all{
        .op = kv::Op::Batch, .number = catalogue::kMayUseReserve, .batch = std::move(commands)};
    auto outcome = co_await access.ask(kSystemGroup, std::move(all), kSystemTimeout);
    if (!outcome) co_return fail(Errc::Closed, "this node is stopping");
    const kv::Reply& reply = outcome->reply;
    const auto inner = std::ranges::find(reply.items, kv::Reply::Kind::Error, &kv::Reply::kind);
    if (reply.kind != kv::Reply::Kind::Error && inner == reply.items.end())
        co_return std::move(outcome->reply);
    co_return fail(Errc::Unavailable, "keyspace system has answered: " +
                                          (inner == reply.items.end() ? reply : *inner).text.str());
}

port::Task<Result<VersionedRecord>> read_versioned(node::ClusterAccess& access) {
    std::vector<kv::Command> both{on_key(kv::Op::Version, kRecordKey),
                                  on_key(kv::Op::Get, kRecordKey)};
    const kv::Reply reply = CO_TRY(co_await run_in_system(access, std::move(both)));
    VersionedRecord read{reply.items.at(0).items.at(0).integer};
    if (reply.items.at(1).kind != kv::Reply::Kind::Nil)
        read.record = CO_TRY(stream::decode<Record>(reply.items[1].text));
    co_return read;
}

}  // namespace

kv::Command on_key(kv::Op op, std::string_view key, Bytes value) {
    kv::Command command;
    command.op = op;
    command.keys.push_back(Bytes::copy(key));
    if (op == kv::Op::Set) command.values.push_back(std::move(value));
    return command;
}

port::Task<Result<Record>> read_record(node::ClusterAccess& access) {
    VersionedRecord read = CO_TRY(co_await read_versioned(access));
    co_return std::move(read.record);
}

port::Task<Result<>> Claim::take() {
    return store([](Record& record, catalogue::Catalogue&) -> Result<> {
        ++record.epoch;
        return {};
    });
}

port::Task<Result<>> Claim::store(Change change, std::vector<kv::Command> commands) {
    for (int tries = 0; tries < kStoreTries; ++tries) {
        auto recorded = CO_TRY(co_await access_.read_record());
        VersionedRecord read = CO_TRY(co_await read_versioned(access_));
        catalogue::Catalogue& next = recorded.catalogue;
        if (const site::Phase phase = site::phase_of(next); !std::ranges::count(phases_, phase))
            co_return fail(Errc::Conflict,
                           "the phase of this site is now " + std::string(site::word_of(phase)));
        if (record_.epoch && read.record.epoch != record_.epoch)
            co_return fail(Errc::Conflict, std::string(kTakenOver));
        const uint64_t generation = next.generation;
        CO_TRY(change(read.record, next));
        std::vector<kv::Command> all{if_version(catalogue::kRecordKey, recorded.version),
                                     if_version(kRecordKey, read.version),
                                     on_key(kv::Op::Set, kRecordKey, stream::encode(read.record))};
        const bool has_changed = next.generation != generation;
        if (has_changed) {
            Bytes encoded = catalogue::encode(next);
            next = CO_TRY(node::read_catalogue(access_.identity().founding, encoded));
            all.push_back(on_key(kv::Op::Set, catalogue::kRecordKey, std::move(encoded)));
        }
        all.insert(all.end(), commands.begin(), commands.end());
        const kv::Reply reply = CO_TRY(co_await run_in_system(access_, std::move(all)));
        if (reply.kind == kv::Reply::Kind::Nil) continue;
        record_ = std::move(read.record);
        catalogue_ = std::move(next);
        // The router reaches only the groups of the catalogue that this node knows.
        if (access_.catalogue()->generation < catalogue_.generation && !access_.closing()) {
            access_.first().catalogue().offer(catalogue_);
            co_await access_.pause(node::ClusterAccess::kAsk, catalogue_.generation - 1);
        }
        co_return Result<>();
    }
    co_return fail(Errc::Unavailable, "the catalogue keeps changing");
}

}  // namespace asterias::standby
