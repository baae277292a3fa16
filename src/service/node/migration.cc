#include "service/node/migration.h"

#include <set>

#include "base/text.h"
#include "core/recovery/record.h"
#include "port/co_try.h"
#include "service/cluster/keyspaces/gossip.h"
#include "service/node/identity/keyspaces.h"
#include "service/rpc/call.h"
#include "service/rpc/endpoint.h"
#include "wire/members.h"

namespace asterias::node {
namespace {

constexpr std::string_view kWaitingCall = "waiting";
constexpr Duration kRoundPause = milliseconds(100), kAnswerTime = seconds(1);

struct Waiting {
    ClusterId cluster{};
    NodeId node{};
    WIRE_FIELDS(cluster, node)
};

bool is_migrated(const Bytes& encoded) {
    const auto stored = catalogue::decode_as_stored(encoded);
    return stored && stored->level >= kv::Level::Released;
}

// Tells the other nodes that this one waits, and hears the same from them.
class Migration : public rpc::Receiver {
public:
    Migration(port::Shard& shard, const Identity& identity, const catalogue::Catalogue& known,
              Log log)
        : shard_(shard), identity_(identity), trust_(trust_in(identity)), log_(log) {
        for (const catalogue::Member& member : known.nodes)
            if (member.node != identity.node) others_[member.node] = address_of(member.peer);
        absent_ = others_;
    }

    port::Task<> wait(std::vector<port::Address> joins) {
        // Nodes that have been heard are told again, because they may have restarted.
        for (const auto& [node, address] : absent_)
            joins.push_back(address);
        for (std::string told;; co_await port::sleep(shard_, kRoundPause)) {
            for (const port::Address& address : joins)
                if (co_await runs_migrated(address)) co_return;
            if (absent_.empty()) co_return;
            if (const std::string why = obstacle(); std::exchange(told, why) != why) log_.warn(why);
        }
    }

    void on_frame(const rpc::Peer& from, rpc::Frame frame) override {
        if (frame.header.type != rpc::FrameType::Call) return;
        const auto call = rpc::read_call(frame.body);
        if (call && call->name == kWaitingCall) note(call->payload, endpoint->key_of(from.link));
        const auto header = endpoint->header(rpc::FrameType::CallReply, frame.header.request);
        endpoint->reply(from.link, rpc::FrameType::CallReply,
                        rpc::reply_frame(header, fail(Errc::Unavailable, refusal())));
    }
    Result<void> admit(const rpc::Peer& peer) override {
        // A node that has waited may have gone back since.
        if (const auto other = others_.find(peer.node);
            other != others_.end() && peer.level < std::to_underlying(kv::kNewestLevel)) {
            earlier_.insert(peer.node);
            absent_.insert(*other);
        }
        return fail(Errc::Conflict, refusal());
    }
    void on_peer_up(const rpc::Peer&, bool) override {}
    void on_peer_down(const rpc::Peer&, bool) override {}

    std::unique_ptr<rpc::Endpoint> endpoint;

private:
    // True if the node there has a catalogue of a migrated or finalized cluster.
    port::Task<bool> runs_migrated(port::Address address) {
        rpc::CallBody call{std::string(kWaitingCall),
                           members::encode(Waiting{identity_.founding.cluster, identity_.node})};
        std::ignore = co_await rpc::call_once(shard_, address, std::move(call), kAnswerTime);
        co_return is_migrated(co_await fetch_catalogue(shard_, identity_.founding, address));
    }

    void note(const Bytes& payload, std::string_view key) {
        const auto said = members::decode<Waiting>(payload);
        if (said && said->cluster == identity_.founding.cluster &&
            (trust_.stage != trust::Stage::Closed || trust_.is_key_of(said->node, key)))
            absent_.erase(said->node);
    }

    std::string refusal() const {
        return "node " + to_string(identity_.node) +
               " waits until all nodes have started with its version of asterias";
    }

    std::string obstacle() const {
        const std::string nodes = join_text(absent_, ", ", [this](const auto& one) {
            return "node " + to_string(one.first) + " at " + one.second.describe() +
                   (earlier_.contains(one.first) ? " runs an earlier version" : " has not started");
        });
        return "the data is older than the formats of the previous release, so it is migrated "
               "when all nodes have started with this version: " +
               nodes + ". Nothing has been changed yet, and you can go back";
    }

    port::Shard& shard_;
    const Identity& identity_;
    const trust::Trust trust_;
    Log log_;
    std::map<NodeId, port::Address> others_, absent_;
    std::set<NodeId> earlier_;
};

// This key records the node's last start with a release that updates key counts and samples.
Bytes indexed_key() { return kv::meta_key(GroupId(0), "indexed"); }

}  // namespace

port::Task<Result<void>> migrate(port::Shard& shard, Identity& identity, const Options& options,
                                 Registry& registry, Log log) {
    if (identity.catalogue.empty() ? identity.founding.level >= kv::Level::Released
                                   : is_migrated(identity.catalogue))
        co_return Result<void>{};
    const catalogue::Catalogue known = CO_TRY(catalogue_in(identity));
    // Bootstrap::check_address() refuses a node that may not take part.
    if (!identity.fenced.empty() || known.has_removed(identity.node)) co_return Result<void>{};
    if (known.nodes.size() > 1) {
        Migration migration(shard, identity, known, log);
        const rpc::Identity self{identity.founding.cluster,
                                 recovery::record_of(known).incarnation(),
                                 identity.node,
                                 identity.incarnation,
                                 identity.earlier,
                                 {.level = std::to_underlying(kv::kNewestLevel)}};
        migration.endpoint =
            std::make_unique<rpc::Endpoint>(shard, self, options.rpc, migration, registry, log);
        CO_TRY(migration.endpoint->listen(options.listen_address()));
        co_await migration.wait(options.joins());
        co_await migration.endpoint->close();
    }
    log.info("the data of an earlier release is migrated, so that release cannot start here again");
    identity.catalogue = catalogue::encode(known);
    co_return Result<void>{};
}

port::Task<Result<void>> drop_stale_indexes(port::Shard& shard, port::Engine& engine,
                                            const Identity& identity) {
    if (identity.founding.level != kv::kFirstLevel) co_return Result<void>{};
    const auto last = CO_TRY(co_await engine.get(shard, indexed_key()));
    wire::Writer before, now;
    before.u64(identity.earlier.empty() ? 0 : identity.earlier.back().value);
    now.u64(identity.incarnation.value);
    port::EngineBatch batch;
    if (!last || *last != before.take()) {
        const auto all = static_cast<char>(kv::Space::KeySample);
        batch.del_range(Bytes::copy({&all, 1}), kv::after_prefix(Bytes::copy({&all, 1})));
    }
    batch.put(indexed_key(), now.take());
    // If the disk is full, the next start repeats this write.
    if (const auto written = engine.write(batch); !written && written.error().code != Errc::NoSpace)
        co_return std::unexpected(written.error());
    co_return Result<void>{};
}

}  // namespace asterias::node
