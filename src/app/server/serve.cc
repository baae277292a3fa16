// asterias init, asterias serve: one node on the real runtime.
#include "app/server/serve.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/admin/openapi.h"
#include "app/config/cluster.h"
#include "app/config/memory.h"
#include "app/server/configure.h"
#include "app/server/cut_links.h"
#include "app/server/disk_size.h"
#include "app/server/guard.h"
#include "app/server/parameters.h"
#include "app/server/process.h"
#include "app/server/records.h"
#include "app/server/routes.h"
#include "client/console/json_output.h"
#include "client/console/log_sink.h"
#include "client/console/version.h"
#include "client/operate.h"
#include "edge/dashboard/node_dashboard.h"
#include "edge/http/api.h"
#include "edge/resp/door.h"
#include "engine/rocks/engine.h"
#include "runtime/epoll/runtime.h"
#include "runtime/epoll/system.h"
#include "service/cluster/health/findings.h"
#include "service/node/identity/join.h"
#include "service/node/node.h"

namespace asterias::app {
namespace {

// How long a node that is told to end waits for the answers that it owes.
constexpr Duration kDrainMost = seconds(1);
// A node has joined, and begins again with the settings of its cluster. No exit code.
constexpr int kAgain = -1;
constexpr size_t kCursorsSoughtMax = 64;  // cursors-sought-max: each takes a connection

LogLevel parse_level(const std::string& text) {
    if (text == "debug") return LogLevel::Debug;
    if (text == "info") return LogLevel::Info;
    if (text == "error") return LogLevel::Error;
    return LogLevel::Warn;
}

// Asked before anything is made there. Where it cannot be seen the node finds out, and says why.
bool is_empty(const std::string& directory) {
    std::error_code ec;
    return !std::filesystem::exists(directory + "/identity", ec) && !ec &&
           !std::filesystem::exists(directory + "/engine", ec) && !ec;
}

edge_resp::DebugFor parse_debug(const std::string& text) {
    if (text == "yes") return edge_resp::DebugFor::Everybody;
    return text == "local" ? edge_resp::DebugFor::Loopback : edge_resp::DebugFor::Nobody;
}

// Starting again as it is does not help.
bool is_hopeless(const Error& error) {
    switch (error.code) {
        case Errc::Corrupt:
        case Errc::Conflict:
        case Errc::Unsupported:
        case Errc::Io:
        case Errc::NotFound:         // nobody lives there
        case Errc::AlreadyExists:    // somebody does
        case Errc::InvalidArgument:  // the cluster knows better, or the options
        case Errc::Limit:            // started too often
            return true;
        default:
            return false;
    }
}

// Connections that the process has descriptors for. Files come first: a journal that cannot open
// its next segment ends the node, so clients must never be able to take the last descriptor.
// Those that only wait for their last bytes are counted with the others.
struct ConnectionLimits {
    size_t all = 0;         // per shard
    size_t resp = 0;        // per shard
    size_t handshakes = 0;  // per shard, beside `resp`
    size_t http = 0;        // on the one shard that has them
    size_t closing = 0;     // of HTTP, beside `http`
};
ConnectionLimits connection_limits(const config::Settings& settings) {
    const size_t shards = settings.shards;
    const rlim_t wanted = 32768 * std::max<size_t>(shards, 2);
    constexpr size_t kFilesMost = 2048;
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    if (files.rlim_cur < wanted) {
        files.rlim_cur = std::min(files.rlim_max, wanted);
        ::setrlimit(RLIMIT_NOFILE, &files);
        ::getrlimit(RLIMIT_NOFILE, &files);
    }
    const auto all = static_cast<size_t>(std::min(files.rlim_cur, wanted));
    const size_t each = (all - std::min(all / 2, kFilesMost)) / shards;
    const size_t handshakes =
        std::min(settings.tls_handshakes_max, settings.tls_cert.empty() ? 1 : each / 8 + 1);
    const size_t resp = std::clamp<size_t>(settings.resp.connections_max, 1,
                                           std::max(each * 3 / 4, handshakes + 1) - handshakes);
    // HTTP has what the Redis port leaves. The last eighth is for other nodes.
    const size_t left = std::max(each * 7 / 8, resp + handshakes + 2) - resp - handshakes;
    const size_t closing = std::min<size_t>(left / 2, 1024);
    return {each, resp, handshakes, left - closing, closing};
}

// Else the first to hear of it would be the clients that are turned away.
void tell_fewer_clients(const config::Settings& settings, const ConnectionLimits& limits, Log log) {
    if (limits.resp == settings.resp.connections_max) return;
    log.warn("maxclients is " + std::to_string(limits.resp) + " per shard, not " +
             std::to_string(settings.resp.connections_max) +
             ", because the process may not open more files. Raise its limit (ulimit -Hn).");
}

// The composition root of one serving process.
class Server {
public:
    Server(const ConfigOptions& given, const config::Loaded& loaded, const ConnectionLimits& limits,
           std::shared_ptr<runtime::Tls> tls, runtime::Runtime& runtime, Registry& registry,
           Log log)
        : given_(given),
          options_(loaded.settings),
          running_(loaded),
          limits_(limits),
          tls_(std::move(tls)),
          runtime_(runtime),
          registry_(registry),
          log_(log),
          users_(loaded.settings.users),
          parameters_(loaded.settings, [this] { tune_doors(); }) {
        const config::Settings& options = options_;
        std::vector<port::Shard*> shards;
        for (size_t i = 0; i < runtime.shard_count(); ++i)
            shards.push_back(&runtime.shard(ShardId(i)));
        if (!options.cut_links_file.empty())
            for (port::Shard*& shard : shards)
                shard = cutting_.emplace_back(with_cut_links(*shard, options.cut_links_file)).get();
        node::Options node_options = options.node;
        node_options.directory = options.data;
        node_options.peer_address = {options.host, options.peer_port};
        node_options.door_address = {options.host, options.resp_port};
        node_options.http_address = {options.host, options.http_port};
        if (!options.join.empty())
            node_options.join = *node::peer_address_of(options.join, config::kUsualPeerPort);
        node_options.replace = NodeId(options.replace);
        if (const auto capacity = disk_capacity(options.data))
            fit_to_disk(node_options, *capacity, options.shards);
        const uint64_t cache = options.cache > 0 ? options.cache : default_cache(memory_allowed());
        node_options.leader_cache_bytes = cache / 2;
        auto engine = [this, cache](std::string directory) {
            engine::RocksOptions rocks;
            rocks.directory = std::move(directory);
            rocks.log = log_;
            rocks.write_buffer_bytes = size_t{options_.memtable_mib} << 20;
            rocks.block_cache_bytes = cache - cache / 2;
            rocks.compacts = !options_.salvage;
            rocks.on_damage = [this](const Error& error) { end_damaged(error); };
            Result<std::unique_ptr<port::Engine>> opened;
            runtime_.unwatched(ShardId(0), [&] { opened = engine::open_rocks(rocks); });
            return opened;
        };
        node_ = std::make_unique<node::Node>(std::move(shards), std::move(node_options), engine,
                                             registry, log);
        node_->on_cursor([this](uint64_t cursor, node::Node::CursorFound found) {
            place_of(cursor, std::move(found));
        });
        node_->on_end([this](const Error& why) {
            if (why.code != Errc::Closed) return refuse(why);
            log_.warn(why.context);
            if (!stopping_) on_signal(SIGTERM);
        });
        node_->on_settings([this](const auto& settings) { take_from_cluster(settings); });
        doors_.resize(runtime.shard_count());
    }

    // On shard 0.
    void start(port::Shard& shard) {
        scope_ = std::make_unique<port::Scope>(shard);
        certificate_loaded();
        scope_->spawn("serve.start", start_task(shard));
    }
    void on_signal(int signal) {
        if (signal == SIGHUP) return reload();
        if (!node_->started() || std::exchange(stopping_, true)) return runtime_.stop();
        scope_->spawn("serve.stop", stop_task());
    }
    int result() const { return result_; }
    // Everything has ended in order: this may be destroyed once the loops do not run any more.
    bool closed() const { return closed_; }

private:
    // What is live is taken again; with anything wrong nothing is. Addresses are not asked anew:
    // the certificate goes to the door that runs.
    void reload() {
        config::Reloaded said = configure_again(given_, running_);
        auto& problems = said.loaded.problems;
        if (tls_ && problems.empty())
            if (auto done = tls_->renew(tls_files(said.loaded.settings)); !done)
                problems.push_back(done.error().context);
        for (const auto& problem : problems)
            log_.error("SIGHUP: nothing was changed: " + problem);
        if (!problems.empty()) return;
        for (const auto& waiting : said.waiting)
            log_.warn("SIGHUP: " + waiting);
        running_ = std::move(said.loaded);
        guard_.replace(running_.settings.users, running_.settings.read_only_users);
        parameters_.replace(running_.settings);
        if (node_->started()) node_->tune(running_.settings.node.balance);
        log_.info("SIGHUP: " + std::to_string(running_.settings.users.size()) + " users" +
                  (tls_ ? ", certificate and key" : ""));
        certificate_loaded();
    }

    void take_from_cluster(const catalogue::ClusterSettings& settings) {
        if (settings == running_.cluster) return;
        running_ = config::with_cluster(running_, settings, config::Moment::Running);
        parameters_.replace(running_.settings);
        node_->tune(running_.settings.node.balance);
        tell_unused();
    }
    void tell_unused() {
        for (const auto& [name, why] : running_.unused)
            log_.warn("the setting " + name + " of the cluster is not used here: " + why);
    }

    // On shard 0.
    void certificate_loaded() {
        if (!tls_) return;
        node::Certificate certificate{running_.settings.tls_cert, tls_->expires()};
        certificate_expires_.set(certificate.expires.micros / 1'000'000);
        const WallTime now = runtime_.shard(ShardId(0)).clock().wall();
        if (const auto found = node::finding_of_certificate(certificate, now))
            log_.warn(found->what + ". " + found->next);
        node_->set_certificate(std::move(certificate));
    }

    port::Task<> start_task(port::Shard& shard) {
        const auto settings = co_await node_->enter();
        if (settings && *settings != running_.cluster) {
            result_ = kAgain;
            closed_ = true;
            co_return runtime_.stop();
        }
        tell_unused();
        Result<void> started;
        if (!settings) started = std::unexpected(settings.error());
        if (started) started = co_await node_->start();
        if (!started) {
            const Error& error = started.error();
            if (is_about_peer_port(shard, error)) co_return fail_to_listen(error, "--peer-port");
            co_return is_hopeless(error) ? refuse(error) : fail(error);
        }
        open_http(shard);
        dashboard_ = std::make_unique<dashboard::NodeDashboard>(
            *node_, registry_, *http_, port::Address{options_.host, options_.http_port});
        if (auto listening = http_->listen(); !listening)
            co_return fail_to_listen(listening.error(), "--http-port");
        for (size_t i = 0; i < doors_.size(); ++i) {
            if (i == 0)
                open_door(0);
            else
                shard.submit(ShardId(i), [this, i] { open_door(i); });
        }
    }

    // The engine counts for itself; on shard 0, where the page is made.
    void count_cache() {
        const port::CacheUse use = node_->cache_use();
        cache_bytes_.set(static_cast<int64_t>(use.bytes));
        cache_bytes_max_.set(static_cast<int64_t>(use.bytes_max));
        cache_reads_.add(use.reads - cache_reads_.value());
        cache_misses_.add(use.misses - cache_misses_.value());
    }

    // The HTTP port borrows the descriptors that the Redis port does not use.
    size_t http_descriptors() const {
        return limits_.http + limits_.resp - (doors_[0] ? doors_[0]->connections() : 0);
    }

    edge_http::Options http_options() {
        edge_http::Options options = options_.http;
        options.address = {options_.host, options_.http_port};
        options.descriptors = [this] { return http_descriptors(); };
        options.guard = &guard_;
        options.plain = [this] {
            if (!running_.settings.tls_client_ca.empty()) return edge_http::Plain::None;
            return tls_ ? edge_http::Plain::Loopback : edge_http::Plain::All;
        };
        options.listen = [this, at = options.address](port::Shard& shard,
                                                      edge_http::Options::Accept accept) {
            const auto plain = std::make_shared<port::AcceptHandler>(std::move(accept.plain));
            const auto take = [plain](std::unique_ptr<port::Connection> c) {
                (*plain)(std::move(c));
            };
            return runtime_.listen(
                shard.id(), at,
                {tls_, 0, {}, take, [this] { return http_descriptors() + limits_.closing; }},
                tls_ ? std::move(accept.encrypted) : take);
        };
        return options;
    }

    void open_http(port::Shard& shard) {
        http_ = std::make_unique<edge_http::Door>(shard, http_options(), log_);
        const auto run = [this](edge::Call call, edge::Answered done) -> edge::GiveUp {
            // A node of the first release cannot read a command with a trace.
            if (node_->member(ShardId(0)).known_catalogue()->level < kv::Level::Collections)
                call.trace = {};
            if (doors_[0]) return doors_[0]->run(std::move(call), std::move(done));
            done(edge::Answer::error(edge::kNotServing));
            return nullptr;
        };
        const auto& founding = node_->identity().founding;
        const std::string cluster =
            to_string(founding.cluster) + "." + to_string(founding.cluster_incarnation);
        if (guard_.required() && options_.http.open == "orders")
            log_.warn(
                "keyspaces can be changed and dropped over HTTP without a user; "
                "to prevent that, set http-open");
        edge_http::add_api(*http_, {run, cluster, version(), admin_openapi_paths()}, log_);
        add_operator_routes(*http_, *node_, running_, [this] {
            count_cache();
            return registry_.print();
        });
    }

    // On shard 0: of a cursor that a door of this node gave. `found` is called there.
    void place_of(uint64_t cursor, node::Node::CursorFound found) {
        const auto at = edge_resp::Cursors::shard_of(cursor);
        if (at.value >= doors_.size())
            return found(asterias::fail(Errc::NotFound, "this node does not have this cursor"));
        runtime_.shard(ShardId(0)).submit(at, [this, at, cursor, to = std::move(found)]() mutable {
            Result<Bytes> place = asterias::fail(Errc::NotFound, "this cursor no longer exists");
            if (const auto& door = doors_[at.value])
                if (const auto kept = door->place_of(cursor))
                    place = edge_resp::Cursors::encode(*kept);
            runtime_.shard(at).submit(
                ShardId(0),
                [place = std::move(place), to = std::move(to)]() mutable { to(std::move(place)); });
        });
    }
    // On shard 0: of any other cursor.
    port::Task<> find_place(uint64_t cursor, node::Node::CursorFound found) {
        found(co_await node_->fetch_cursor(edge_resp::Cursors::node_of(cursor), 12, cursor));
        --cursors_sought_;
    }
    // On `asker`, where `found` is called.
    void find_cursor(ShardId asker, uint64_t cursor, edge_resp::About::Found found) {
        auto back = [this, asker, to = std::move(found)](Result<Bytes> bytes) mutable {
            runtime_.shard(ShardId(0))
                .submit(asker, [bytes = std::move(bytes), to = std::move(to)]() mutable {
                    if (!bytes) return to(std::unexpected(bytes.error()));
                    to(edge_resp::Cursors::decode(*bytes));
                });
        };
        runtime_.shard(asker).submit(ShardId(0), [this, cursor, to = std::move(back)]() mutable {
            if ((node_->identity().node.value & 0xFFF) == edge_resp::Cursors::node_of(cursor))
                return place_of(cursor, std::move(to));
            if (stopping_) return to(asterias::fail(Errc::Unavailable, "the node is stopping"));
            if (cursors_sought_ == kCursorsSoughtMax)
                return to(asterias::fail(Errc::Limit,
                                         "too many cursors of other nodes (cursors-sought-max)"));
            ++cursors_sought_;
            scope_->spawn("serve.cursor", find_place(cursor, std::move(to)));
        });
    }

    void open_door(size_t i) {
        edge_resp::About about;
        about.find_cursor = [this, i](uint64_t cursor, edge_resp::About::Found found) {
            find_cursor(ShardId(i), cursor, std::move(found));
        };
        about.other_doors = [this, i](const std::function<void(edge_resp::Door&)>& what) {
            for (size_t j = 0; j < doors_.size(); ++j)
                if (j != i)
                    runtime_.shard(ShardId(i)).submit(ShardId(j), [this, j, what] {
                        if (doors_[j]) what(*doors_[j]);
                    });
        };
        about.version = version();
        about.node = node_->identity().node.value;
        about.cluster = to_string(node_->identity().founding.cluster);
        about.messages = &node_->member(ShardId(i)).messages();
        edge_resp::Options options = options_.resp;
        options.address = {options_.host, options_.resp_port};
        options.connections_max = limits_.resp;
        options.guard = &guard_;
        options.parameters = &parameters_;
        options.records = &records_;
        options.debug = parse_debug(options_.enable_debug_command);
        static_cast<edge_resp::Live&>(options) = parameters_.live();
        options.listen = [this, at = options.address](port::Shard& shard,
                                                      edge_resp::Options::Refuse refuse,
                                                      port::AcceptHandler accept) {
            if (shard.id() == ShardId(0))
                accept = [this, take = std::move(accept)](auto connection) mutable {
                    take(std::move(connection));
                    if (http_) http_->shed();
                };
            return runtime_.listen(shard.id(), at, {tls_, limits_.resp, std::move(refuse)},
                                   std::move(accept));
        };
        auto& member = node_->member(ShardId(i));
        about.process = [this, &member] {
            edge_resp::Process process = describe_process();
            process.cache = node_->cache_use();
            const auto settings = member.settings_of(catalogue::kDefault);
            process.keyspace_bytes_max = settings.bytes_max;
            process.evicts = settings.evict;
            return process;
        };
        about.expired = &registry_.counter("asterias_expired_keys_total",
                                           "Expired keys found by the leaders on this node.");
        about.evicted = &registry_.counter("asterias_evicted_keys_total",
                                           "Keys deleted by the leaders on this node because their "
                                           "keyspace had reached its maximum size.");
        about.replication = [this, &member] {
            std::string out = "asterias_http_port:" + std::to_string(options_.http_port) + "\r\n";
            for (const auto& [group, leader] : member.status().leaders)
                out +=
                    "asterias_group_" + to_string(group) + "_leader:" + to_string(leader) + "\r\n";
            return out;
        };
        doors_[i] = std::make_unique<edge_resp::Door>(member.shard(), node_->strategy(ShardId(i)),
                                                      std::move(about), options, registry_, log_);
        if (auto listening = doors_[i]->listen(); !listening)
            fail_to_listen(listening.error(), "--resp-port");
    }

    // On any shard. What they take is what holds when they come to it, so the last change wins.
    void tune_doors() {
        for (size_t i = 0; i < doors_.size(); ++i)
            runtime_.shard(ShardId(0)).submit(ShardId(i), [this, i] {
                if (doors_[i]) doors_[i]->tune(parameters_.live());
            });
    }

    // What was accepted is answered, as far as that is possible soon.
    port::Task<> stop_task() {
        log_.info("stopping");
        node_->give_up_orders();
        port::Signal closed(runtime_.shard(ShardId(0)));
        size_t open = doors_.size();
        for (size_t i = 0; i < doors_.size(); ++i)
            runtime_.shard(ShardId(0)).submit(ShardId(i), [this, i, &open, &closed] {
                const auto ended = [this, i, &open, &closed] {
                    doors_[i].reset();
                    runtime_.shard(ShardId(i)).submit(ShardId(0), [&open, &closed] {
                        if (--open == 0) closed.notify();
                    });
                };
                if (!doors_[i]) return ended();
                doors_[i]->drain(kDrainMost, ended);
            });
        co_await closed.wait();
        while (cursors_sought_ > 0)
            co_await port::sleep(runtime_.shard(ShardId(0)), milliseconds(10));
        if (dashboard_) co_await dashboard_->close();
        if (http_) co_await http_->close();
        http_.reset();
        co_await node_->close();
        closed_ = true;
        runtime_.stop();
    }

    // The directory cannot take part: a supervisor that starts it again changes nothing.
    void refuse(const Error& error) {
        std::fprintf(stderr, "asterias serve: %s\nThe directory of this node is %s\n",
                     error.describe().c_str(), options_.data.c_str());
        result_ = kRefused;
        runtime_.stop();
    }
    // From a thread of the engine, at any time: as a kill would end it.
    [[noreturn]] void end_damaged(const Error& error) const {
        std::fprintf(
            stderr,
            "asterias serve: %s\nA table of the engine is damaged, and restarting the node does "
            "not help. If other copies are up, remove the copies of this node from their keyspaces "
            "(asterias replica remove), and start it on an empty directory with --replace. If this "
            "node has the only copy of a keyspace, keep the directory, and start the node with "
            "--salvage: it then serves the keys that can be read.\n"
            "The directory of this node is %s\n",
            error.describe().c_str(), options_.data.c_str());
        ::_exit(kRefused);
    }
    // A node tries its peer port before it reads its directory, and the codes of both overlap.
    bool is_about_peer_port(port::Shard& shard, const Error& error) const {
        const auto probe =
            shard.net().listen({options_.host, options_.peer_port}, [](const auto&) {});
        return !probe && probe.error().code == error.code;
    }

    // `port_flag` is the option that moves the port.
    void fail_to_listen(const Error& error, const char* port_flag) {
        if (error.code == Errc::InvalidArgument && runtime::numeric_address({options_.host, 0}))
            fail(error, "\n" + options_.host +
                            " is not an address of this machine. Set --host to one that is.");
        else
            fail(error, std::string("\nTo use another port, set ") + port_flag);
    }

    void fail(const Error& error, const std::string& way = "") {
        std::fprintf(stderr, "asterias serve: %s%s\n", error.describe().c_str(), way.c_str());
        result_ = kFailed;
        runtime_.stop();
    }

    const ConfigOptions& given_;
    const config::Settings options_;  // of the start
    config::Loaded running_;          // what is live is newer
    const ConnectionLimits limits_;
    const std::shared_ptr<runtime::Tls> tls_;  // null: the Redis door is plain
    runtime::Runtime& runtime_;
    Registry& registry_;
    Gauge& cache_bytes_ =
        registry_.gauge("asterias_engine_cache_bytes", "Memory used to cache data, in bytes.");
    Gauge& cache_bytes_max_ = registry_.gauge(
        "asterias_engine_cache_bytes_max", "Maximum size of the cache, in bytes (setting cache).");
    Counter& cache_reads_ =
        registry_.counter("asterias_engine_reads_total", "Reads of single keys.");
    Counter& cache_misses_ = registry_.counter("asterias_engine_cache_misses_total",
                                               "Reads of single keys that had to read a file.");
    Gauge& certificate_expires_ = registry_.gauge(
        "asterias_tls_certificate_expires_seconds",
        "End of the certificate of the Redis port, in seconds since 1970, or 0 without TLS.");
    Log log_;
    runtime::Users users_;
    Guard guard_{users_, options_.read_only_users};
    SharedRecords records_;
    Parameters parameters_;
    std::vector<std::unique_ptr<port::Shard>> cutting_;  // only with cut-links-file
    std::unique_ptr<node::Node> node_;
    std::vector<std::unique_ptr<edge_resp::Door>> doors_;
    std::unique_ptr<edge_http::Door> http_;
    std::unique_ptr<dashboard::NodeDashboard> dashboard_;
    std::unique_ptr<port::Scope> scope_;
    size_t cursors_sought_ = 0;  // at other nodes; shard 0
    bool stopping_ = false, closed_ = false;
    int result_ = kDone;
};

}  // namespace

int run_init(const InitOptions& options) {
    if (const auto why = disk_too_small(options.data, disk_capacity(options.data)); !why.empty())
        return Caller{"init", "--data", options.json}.fail(kRefused, why);
    Registry registry;
    auto sink = make_log_sink(LogLevel::Warn, LogForm::Human, "");
    Log log(*sink, "init");
    auto runtime = runtime::Runtime::create({}, registry, log);
    if (!runtime) {
        std::fprintf(stderr, "asterias init: %s\n", runtime.error().describe().c_str());
        return kFailed;
    }
    Result<void> result;
    std::unique_ptr<port::Scope> scope;
    auto work = [&](port::Shard& shard) -> port::Task<> {
        result = co_await node::init(shard, options.data, options.nodes, options.keyspaces,
                                     options.shards);
        (*runtime)->stop();
    };
    (*runtime)->run([&](port::Shard& shard) {
        scope = std::make_unique<port::Scope>(shard);
        scope->spawn("init", work(shard));
    });
    scope.reset();
    if (!result) {
        const Error& error = result.error();
        return Caller{"init", "--data", options.json}.fail(error.code == Errc::InvalidArgument
                                                               ? kUsage
                                                           : is_hopeless(error) ? kRefused
                                                                                : kFailed,
                                                           error.describe());
    }
    if (options.json) {
        print_json(json::Object()
                       .add("data", options.data)
                       .add("nodes", options.nodes)
                       .add("shards", options.shards));
        return kDone;
    }
    std::printf("A cluster of %u node%s begins in %s.\nStart it:       asterias serve --data %s\n",
                options.nodes, options.nodes == 1 ? "" : "s", options.data.c_str(),
                options.data.c_str());
    if (options.nodes > 1)
        std::printf("Then, %u more:  asterias serve --data DIR --join HOST:PEER_PORT\n",
                    options.nodes - 1);
    return kDone;
}

static int serve_once(const ConfigOptions& given) {
    // Before the first thread is made: one that does not block them would take these signals, which
    // the runtime reads, as an order to die.
    sigset_t stops;
    sigemptyset(&stops);
    for (int s : {SIGINT, SIGTERM, SIGHUP})
        sigaddset(&stops, s);
    pthread_sigmask(SIG_BLOCK, &stops, nullptr);
    // Whoever read the log is gone: that must not end a node.
    ::signal(SIGPIPE, SIG_IGN);
    const config::Loaded loaded = configure(given);
    if (!loaded.problems.empty()) return tell_problems("serve", loaded);
    const config::Settings& options = loaded.settings;
    if (options.join.empty() && is_empty(options.data)) {
        std::fprintf(stderr, "asterias serve: %s\n", node::nobody_lives_in(options.data).c_str());
        return kRefused;
    }
    if (const auto why =
            is_empty(options.data) ? disk_too_small(options.data, disk_capacity(options.data)) : "";
        !why.empty()) {
        std::fprintf(stderr, "asterias serve: %s\n", why.c_str());
        return kRefused;
    }
    Registry registry;
    auto sink =
        make_log_sink(parse_level(options.log_level),
                      options.log_format == "json" ? LogForm::Json : LogForm::Human, options.name);
    Log log(*sink, "serve");
    runtime::RuntimeOptions runtime_options;
    runtime_options.shards = options.shards;
    const ConnectionLimits limits = connection_limits(options);
    runtime_options.max_connections = limits.all;
    runtime_options.tls_handshake_timeout = options.tls_handshake_timeout;
    runtime_options.tls_handshakes_max = limits.handshakes;
    auto runtime = runtime::Runtime::create(runtime_options, registry, log);
    if (!runtime) {
        std::fprintf(stderr, "asterias serve: %s\n", runtime.error().describe().c_str());
        return kFailed;
    }
    const auto tls = load_tls(options);
    if (!tls) {
        std::fprintf(stderr, "asterias serve: %s\n", tls.error().context.c_str());
        return kUsage;
    }
    tell_fewer_clients(options, limits, log);
    auto server = std::make_unique<Server>(given, loaded, limits, *tls, **runtime, registry, log);
    if (auto armed = (*runtime)->on_signal([&server](int signal) { server->on_signal(signal); });
        !armed) {
        std::fprintf(stderr, "asterias serve: %s\n", armed.error().describe().c_str());
        return kFailed;
    }
    (*runtime)->run([&](port::Shard& shard) {
        if (shard.id() == ShardId(0)) server->start(shard);
    });
    const int result = server->result();
    if (server->closed()) {
        server.reset();
        log.info(result == kAgain ? "joined, and starting with the settings of the cluster"
                                  : "stopped");
        return result;
    }
    // It was told to end at once, or could not start. Everything durable is on disk; what is left
    // are tasks that wait for events of a loop that no longer runs. Their Scopes are right to
    // object, so the process ends here.
    std::fflush(nullptr);
    _exit(result);
}

int run_serve(const ConfigOptions& given) {
    int result = serve_once(given);
    if (result == kAgain) result = serve_once(given);
    return result == kAgain ? kFailed : result;
}

}  // namespace asterias::app
