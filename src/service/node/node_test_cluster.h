// Whole nodes over runtime/sim, each with its disk and engine, for tests of this room. Included by
// tests only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "engine/mem/mem.h"
#include "runtime/sim/disk.h"
#include "runtime/sim/test_support.h"
#include "service/cluster/calls.h"
#include "service/cluster/health/probes.h"
#include "service/cluster/keyspaces/slice.h"
#include "service/cluster/membership/replica_change.h"
#include "service/cluster/services.h"
#include "service/node/identity/join.h"
#include "service/node/node.h"

namespace asterias::node {

struct Machine {
    sim::NodeIndex index{};
    sim::DiskImage image;
    engine::MemImage engine;
    sim::DiskFaults faults;
    Prng prng{0};
};

struct Process {
    Process(const std::vector<port::Shard*>& all, Options o, engine::MemImage& image, uint64_t seed,
            LogSink& sink, const bool* refuse_engine, Duration read_delay)
        : shards(all), options(std::move(o)), scope(*all[0]) {
        node = std::make_unique<Node>(
            shards, options,
            [&image, seed, refuse_engine, read_delay](
                std::string, EngineWanted wanted) -> Result<std::unique_ptr<port::Engine>> {
                if (wanted == EngineWanted::BulkIfThere) return nullptr;
                if (wanted == EngineWanted::Bulk) return fail(Errc::Io, "no bulk engine");
                if (refuse_engine && *refuse_engine) return fail(Errc::Io, "no engine");
                engine::MemOptions how{.prng = Prng(seed)};
                if (read_delay > Duration(0)) how.read_delay_min = how.read_delay_max = read_delay;
                return engine::open_mem(image, std::move(how));
            },
            registry, Log(sink, "n"));
        node->on_end([this](const Error& why) { ended = why.context; });
    }
    port::Task<> run(uint32_t init_nodes) {
        if (init_nodes) {
            auto made = co_await init(*shards[0], options.directory, init_nodes, {"q"},
                                      static_cast<uint32_t>(shards.size()));
            if (!made && made.error().code != Errc::AlreadyExists) {
                started = made;
                co_return;
            }
            if (founded_at != kv::kNewestLevel) co_await found_by_earlier_release();
        }
        started = co_await node->start();
    }
    port::Task<> found_by_earlier_release() {
        auto identity = co_await load_identity(shards[0]->disk(), options.directory);
        CHECK(identity.has_value(), "it was written a moment ago");
        identity->founding.level = founded_at;
        (void)co_await store_identity(shards[0]->disk(), options.directory, std::move(*identity));
    }
    std::vector<port::Shard*> shards;
    kv::Level founded_at = kv::kNewestLevel;
    Options options;
    Registry registry;
    std::unique_ptr<Node> node;
    std::optional<Result<void>> started;
    std::string ended;
    port::Scope scope;  // dies first
};

// The result of a task, which is empty until the task has ended.
template <typename T>
using Pending = std::shared_ptr<std::optional<T>>;

template <typename T>
port::Task<> keep_result(port::Task<T> task, Pending<T> out) {
    out->emplace(co_await std::move(task));
}

class Cluster {
public:
    explicit Cluster(uint32_t nodes, uint64_t seed = 1, size_t shards = 1, uint32_t spare = 1)
        : world(seed), size(nodes), seed_(seed) {
        for (uint32_t i = 0; i < nodes + spare; ++i) {
            auto& m = *machines.emplace_back(std::make_unique<Machine>());
            m.prng = Prng(seed * 100 + i);
            sim::NodeOptions options;
            options.shards = shards;
            options.disk = [&m](port::Shard& shard, Prng prng) {
                return std::make_unique<sim::SimDisk>(m.image, shard, m.faults, prng);
            };
            options.after_crash = [&m](sim::CrashKind kind) {
                if (kind == sim::CrashKind::Kill)
                    m.image.kill();
                else
                    m.image.crash(m.prng);
                m.engine.crash(m.prng);
            };
            m.index = world.add_node("n" + std::to_string(i), std::move(options));
        }
        processes.resize(nodes + spare);
    }

    std::vector<std::unique_ptr<Machine>> machines;  // outlive the world
    sim::World world;
    const uint32_t size;
    std::vector<Process*> processes;
    // Of nodes booted from now on.
    rpc::Options rpc;
    uint64_t log_retained_bytes_max = 64 * 1024 * 1024;
    uint64_t compact_entries = 1000;
    uint64_t stream_retained_bytes_max = Options().stream_retained_bytes_max;
    Duration election_timeout{};
    NodeId replace;
    BalanceOptions balance{.mode = "off"};
    RepairOptions repair{.mode = "off", .scrub_interval = {}};
    std::string damage;
    std::string zone, region;
    uint64_t segment_bytes = 4 * 1024 * 1024;
    Duration read_delay{};                // of their engines; 0: the usual
    const bool* refuse_engine = nullptr;  // true: every engine fails to open
    std::string directory = "data";
    uint16_t peer_port = 7;
    port::Address join_at{"n0", 7};
    kv::Level founded_at = kv::kNewestLevel;
    kv::Level knows = kv::kNewestLevel;

    void boot(size_t i, bool join = true) {
        world.boot(machines[i]->index, [&](const std::vector<port::Shard*>& shards) {
            Options options;
            options.directory = directory;
            options.peer_address = {"n" + std::to_string(i), peer_port};
            options.door_address = {"n" + std::to_string(i), 8};
            if (join && (i > 0 || join_at != port::Address{"n0", 7})) options.join = join_at;
            options.balance = balance;
            options.repair = repair;
            options.damage = damage;
            options.zone = zone;
            options.region = region;
            options.knows = knows;
            options.replace = replace;
            options.journal_segment_bytes = segment_bytes;
            options.journal_slice_bytes = segment_bytes / 4;
            options.rpc = rpc;
            options.election_timeout = election_timeout;
            options.log_retained_bytes_max = log_retained_bytes_max;
            options.compact_entries = compact_entries;
            options.stream_retained_bytes_max = stream_retained_bytes_max;
            auto p =
                std::make_shared<Process>(shards, options, machines[i]->engine, seed_ + i,
                                          world.log(machines[i]->index), refuse_engine, read_delay);
            processes[i] = p.get();
            p->founded_at = founded_at;
            p->scope.spawn("run", p->run(i == 0 ? size : 0));
            return p;
        });
    }
    void crash(size_t i, sim::CrashKind kind = sim::CrashKind::PowerCut,
               sim::Farewell farewell = sim::Farewell::Drawn) {
        world.crash(machines[i]->index, kind, farewell);
        processes[i] = nullptr;
    }
    void reboot(size_t i, sim::CrashKind kind = sim::CrashKind::PowerCut) {
        crash(i, kind);
        boot(i);
    }
    void boot_all() {
        for (size_t i = 0; i < size; ++i)
            boot(i);
    }
    void crash_all() {
        for (size_t i = 0; i < size; ++i)
            crash(i);
    }
    bool up(size_t i) const {
        return world.up(machines[i]->index) && processes[i] && processes[i]->started &&
               processes[i]->started->has_value();
    }
    bool all_up() const {
        for (size_t i = 0; i < size; ++i)
            if (!up(i)) return false;
        return true;
    }
    bool started() {
        return world.run_until([&] { return all_up(); }, seconds(20));
    }
    bool start_all() {
        boot_all();
        return started();
    }
    bool comes_up(size_t i, Duration limit) {
        return world.run_until([&] { return up(i); }, limit);
    }
    // Waits until the start of the node has succeeded or failed.
    bool start_ends(size_t i, Duration limit) {
        return world.run_until([&] { return processes[i]->started.has_value(); }, limit);
    }
    // Empty if it is up, or else the reason.
    std::string start(size_t i) {
        boot(i);
        if (!start_ends(i, seconds(30))) return "it waits";
        return up(i) ? "" : processes[i]->started->error().context;
    }
    const Founding& founding(size_t i) const { return processes[i]->node->identity().founding; }
    NodeShard& shard(size_t i, size_t s = 0) const {
        return processes[i]->node->member(ShardId(s));
    }
    NodeId id(size_t i) const { return processes[i]->node->identity().node; }
    std::optional<replica::Status> copy_on(size_t i, GroupId group) const {
        for (size_t s = 0; up(i) && s < processes[i]->shards.size(); ++s)
            for (const auto& status : shard(i, s).status().groups)
                if (status.group == group) return status;
        return std::nullopt;
    }

    template <typename T>
    Pending<T> launch(size_t i, port::Task<T> task) {
        auto out = std::make_shared<std::optional<T>>();
        processes[i]->scope.spawn("test", keep_result(std::move(task), out));
        return out;
    }
    template <typename T>
    bool arrives(const Pending<T>& result, Duration limit = seconds(30)) {
        return world.run_until([&] { return result->has_value(); }, limit);
    }
    Result<std::string> answer_to(const Pending<Result<std::string>>& asked) {
        arrives(asked);
        return asked->value_or(fail(Errc::Timeout, "no answer"));
    }

    kv::Reply execute(size_t i, kv::Command command, size_t shard = 0) {
        auto reply = std::make_shared<std::optional<kv::Reply>>();
        Process* p = processes[i];
        p->shards[shard]->post([p, shard, reply, c = std::move(command)]() mutable {
            p->node->strategy(ShardId(shard))
                .execute({std::move(c), {}, seconds(10), execute::StreamId(1)},
                         [reply](execute::Outcome o) { *reply = std::move(o.reply); });
        });
        EXPECT_TRUE(world.run_until([&] { return reply->has_value(); }, seconds(15)));
        return reply->value_or(kv::Reply::error("no answer at all"));
    }

private:
    const uint64_t seed_;
};

inline kv::Command command(kv::Op op, std::vector<std::string> keys,
                           std::vector<Bytes> values = {}) {
    kv::Command c;
    c.op = op;
    if (op == kv::Op::IncrBy) c.number = 1;
    for (const auto& k : keys)
        c.keys.push_back(Bytes::copy(k));
    c.values = std::move(values);
    return c;
}

inline rpc::CallBody join_call(const JoinRequest& request) {
    return {std::string(kJoin), encode(request), std::to_underlying(kv::kNewestLevel)};
}

// Its node was told to end.
inline bool ends(Cluster& c, size_t i) {
    return c.world.run_until([&] { return c.processes[i] && !c.processes[i]->ended.empty(); },
                             seconds(20));
}

// The reply as an operator receives it.
template <admin::Record T>
port::Task<Result<std::string>> as_text(port::Task<Result<T>> asked) {
    const Result<T> reply = co_await std::move(asked);
    if (!reply) co_return std::unexpected(reply.error());
    co_return to_json(*reply).text();
}

// The answer may come when nobody waits any more.
inline port::Task<> give(Node* node, ReplicaChange order, Pending<Result<std::string>> answer) {
    ReplicaChanger& replicas = node->cluster().replicas();
    auto asked = order.what == ReplicaChange::What::List ? as_text(replicas.members(order.keyspace))
                                                         : as_text(replicas.apply(order));
    *answer = co_await std::move(asked);
}

inline Pending<Result<std::string>> begin_order(Cluster& c, size_t i, const ReplicaChange& o) {
    auto answer = std::make_shared<std::optional<Result<std::string>>>();
    Process* p = c.processes[i];
    p->scope.spawn("order", give(p->node.get(), o, answer));
    return answer;
}

inline std::string order(Cluster& c, size_t i, const ReplicaChange& o) {
    const auto answer = begin_order(c, i, o);
    EXPECT_TRUE(c.arrives(answer));
    if (!*answer) return "";
    return **answer ? ***answer : (*answer)->error().context;
}

// Ordered, and done.
inline void change(Cluster& c, size_t i, const ReplicaChange& o) {
    const std::string told = order(c, i, o);
    EXPECT_TRUE(told.starts_with("{\"done\":")) << told;
    const std::string mark = "{\"node\":" + to_string(o.node) + ",";
    std::string list;
    for (int looks = 0; looks < 100; ++looks) {
        list = order(c, i, {ReplicaChange::What::List, o.keyspace, {}, {}, false});
        const bool there = list.find(mark) != std::string::npos;
        if (there == (o.what == ReplicaChange::What::Add) &&
            list.find("\"settled\":true") != std::string::npos)
            return;
        c.world.run_for(milliseconds(100));
    }
    ADD_FAILURE() << list;
}

}  // namespace asterias::node
