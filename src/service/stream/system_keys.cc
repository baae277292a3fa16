#include "service/stream/system_keys.h"

#include "core/catalogue/restore.h"
#include "service/stream/calls.h"

namespace asterias::stream {
namespace {

kv::Command two_on_key(std::string_view key, kv::Op first, kv::Op second) {
    kv::Command both{.op = kv::Op::Batch};
    both.batch = {{.op = first, .keys = {Bytes::copy(key)}},
                  {.op = second, .keys = {Bytes::copy(key)}}};
    return both;
}

// The reply is an array of two, or nil.
port::Task<Result<kv::Reply>> ask_system(node::ClusterAccess& access, kv::Command both) {
    auto outcome = co_await access.ask(kSystemGroup, std::move(both));
    if (!outcome) co_return node_stops();
    const kv::Reply& last =
        outcome->reply.items.empty() ? outcome->reply : outcome->reply.items.back();
    if (last.kind == kv::Reply::Kind::Error)
        co_return fail(Errc::Unavailable, "keyspace system has answered: " + last.text.str());
    co_return std::move(outcome->reply);
}

}  // namespace

port::Task<Result<Versioned<Bytes>>> read_key(node::ClusterAccess& access, std::string_view key) {
    kv::Command both = two_on_key(key, kv::Op::Version, kv::Op::Get);
    const kv::Reply reply = CO_TRY(co_await ask_system(access, std::move(both)));
    co_return Versioned<Bytes>{reply.items.at(0).items.at(0).integer, reply.items.at(1).text};
}

port::Task<Result<bool>> write_key(node::ClusterAccess& access, std::string_view key,
                                   Versioned<Bytes> next) {
    kv::Command both = two_on_key(key, kv::Op::IfVersion, kv::Op::Set);
    both.number = catalogue::kMayUseReserve;
    both.batch[0].number = next.version;
    both.batch[1].values.push_back(std::move(next.value));
    const kv::Reply reply = CO_TRY(co_await ask_system(access, std::move(both)));
    co_return reply.kind == kv::Reply::Kind::Array;
}

port::Task<Result<Versioned<Lineage>>> read_lineage(node::ClusterAccess& access, Reader reader) {
    const auto stored = CO_TRY(co_await read_key(access, lineage_key(reader)));
    Versioned<Lineage> read{stored.version};
    if (!stored.value.empty()) read.value = CO_TRY(decode<Lineage>(stored.value));
    co_return read;
}

port::Task<Result<bool>> write_lineage(node::ClusterAccess& access, Reader reader,
                                       const Versioned<Lineage>& next) {
    return write_key(access, lineage_key(reader), {next.version, encode(next.value)});
}

}  // namespace asterias::stream
