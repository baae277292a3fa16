#include "sim/world/run.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"
#include "service/node/shard/node_shard.h"
#include "sim/check/checks.h"
#include "sim/scenario/params.h"
#include "sim/world/broker/clients.h"
#include "sim/world/client.h"
#include "sim/world/device.h"
#include "sim/world/etcd/clients.h"
#include "sim/world/flows/merchant.h"
#include "sim/world/flows/subscriber.h"
#include "sim/world/modes/trial.h"
#include "sim/world/node_operator.h"
#include "sim/world/programs.h"
#include "sim/world/raft_process.h"
#include "sim/world/stream/site_trial.h"
#include "sim/world/talkers/consumer.h"
#include "sim/world/talkers/holder.h"
#include "sim/world/talkers/keeper.h"
#include "sim/world/talkers/registrar.h"
#include "sim/world/topics/clients.h"
#include "sim/world/topics/copier.h"

namespace asterias::sim {
namespace {

constexpr Duration kBirth = seconds(60);
constexpr Duration kAfterHealing = seconds(2);  // clients go on for so long
// What is asked within kCounted must mostly be answered within kTail after it.
constexpr Duration kCounted = seconds(2), kTail = milliseconds(500);
constexpr uint64_t kReaderIds = 1'000'000;
constexpr uint64_t kOperatorId = 2'000'000;

// The second of a World's streams; the first is the Cluster's.
Schedule draw_schedule(const Profile& profile, World& world) {
    return make_schedule(profile, world.split_prng());
}

// Of a fault what happens per operation or from the start; empty: nothing.
struct NotScheduled {
    template <typename F>
    std::optional<FaultSpec> operator()(const F& fault) const {
        constexpr bool kAlways = std::is_same_v<F, DiskFault> || std::is_same_v<F, NetFault> ||
                                 std::is_same_v<F, FrameFault> || std::is_same_v<F, EngineFault> ||
                                 std::is_same_v<F, ReplyFault> || std::is_same_v<F, StoreFault>;
        constexpr bool kPartly = std::is_same_v<F, ClockFault> || std::is_same_v<F, RestartFault>;
        // These have machines of their own, which draw.
        constexpr bool kMachines =
            std::is_same_v<F, StrangerFault> || std::is_same_v<F, DirectoryFault>;
        if constexpr (kAlways) return fault;
        if constexpr (kPartly || kMachines) {
            F rest = fault;
            rest.every.low = rest.every.high = kMachines ? kLongest : Duration(0);
            return rest;
        }
        return {};
    }
};

class Run {
public:
    Run(const Scenario& scenario, uint64_t seed, const RunOptions& options)
        : scenario_(scenario),
          profile_(draw(scenario, seed)),
          factory_(options.factory ? options.factory : RaftProcess::make),
          cluster_(profile_, factory_, options.story) {
        seen_.now = [this] { return cluster_.now(); };
        if (options.story) seen_.say = [this](std::string_view line) { cluster_.tell(line); };
        if (options.frames) cluster_.watch_frames(options.frames);
    }

    RunResult go() {
        const bool ended = live();
        if (ended) expect();
        cluster_.world().trace("end");
        judge();
        return std::move(result_);
    }

    // The safety phase alone.
    Timeline quiet() {
        (void)safety();
        return timeline();
    }

private:
    // False: it did not come to its end, and failed() said why.
    bool live() {
        const auto schedule = safety();
        return schedule && liveness(*schedule);
    }

    std::optional<Schedule> safety() {
        const std::vector<uint32_t> all = cluster_.founders();
        Schedule schedule = draw_schedule(profile_, cluster_.world());
        stream_ = StreamTrial::make(cluster_, profile_, seen_, [this](const auto&... moment) {
            if (trial_) trial_->inspect(moment...);
        });
        cluster_.boot_all();
        // Faults may strike the founding, too; else it has to succeed first.
        if (!cluster_.sizes().faults_from_birth &&
            !within(kBirth, [&] { return cluster_.ready(all); }))
            return failed("birth: the cluster did not come up: " + cluster_.settled(all)),
                   std::nullopt;
        if (!within(kBirth, [&] { return cluster_.divide_at_birth(); }))
            return failed("birth: the keyspace was not divided"), std::nullopt;
        trial_ = Trial::make(cluster_, profile_.world);
        if (trial_ && !within(kBirth, [&] { return trial_->is_founded(); }))
            return failed("birth: the keyspace of the trial was not created"), std::nullopt;
        if (profile_.world.topics.low > 0) {
            topics_.start(cluster_, profile_.world.topics.low);
            if (!within(kBirth, [&] { return topics_.books().is_created; }))
                return failed("birth: the topic was not created"), std::nullopt;
        }
        if (stream_ && !within(kBirth, [&] { return stream_->is_founded(); }))
            return failed("birth: the stream has not begun: " + stream_->missing()), std::nullopt;
        if (trial_) trial_->start();
        start_clients();
        start_consumers();
        start_holders();
        start_registrars();
        start_services();
        start_etcd_clients();
        if (profile_.world.brokers.low > 0)
            brokers_.start(cluster_, profile_.world.brokers.low, profile_.shards());
        start_devices();
        start_keepers();
        cluster_.say("faults begin");
        begin_ = cluster_.now();
        cluster_.begin_faults(schedule);
        if (stream_) stream_->start();
        if (profile_.nodes_change())
            operator_.emplace(cluster_, schedule.doomed, profile_.world.roster);
        if (const auto* replies = profile_.fault<ReplyFault>())
            seen_.lose_reply = replies->lost.low;
        cluster_.world().run_for(schedule.safety_end);
        return schedule;
    }

    bool liveness(Schedule schedule) {
        for (const uint32_t node : schedule.doomed)
            if (profile_.world.core == "all" && !cluster_.harmed(node))
                schedule.core.insert(std::ranges::lower_bound(schedule.core, node), node);
        schedule.core = cluster_.fair_core(std::move(schedule.core));
        const Duration bound = profile_.world.liveness;
        seen_.lose_reply = 0;
        cluster_.heal(schedule.core);
        if (stream_) stream_->heal();
        if (trial_) trial_->stop();
        if (operator_) {
            if (!within(bound, [&] { return operator_->waits_for().empty(); }))
                return failed(operator_->waits_for());
            schedule.core = operator_->machines();
        }
        if (!finish_stream(&StreamTrial::missing, bound)) return false;
        if (stream_ && stream_->is_stranded())
            return stop_clients(bound) && finish_stream(&StreamTrial::missing_at_end, bound);
        if (const std::string missing = trial_ ? trial_->finish() : ""; !missing.empty())
            return failed(missing);
        const Duration healed = cluster_.now();
        cluster_.world().run_for(kAfterHealing);
        const auto served = [&] {
            return std::all_of(clients_.begin(), clients_.end(), [&](const auto& client) {
                return client.lock()->answered_since(healed);
            });
        };
        if (!within(bound, served)) return failed("" + first_unserved(healed));
        if (!serves_most(bound)) return failed("" + first_refused());
        if (!stop_clients(bound)) return false;
        start_readers(schedule);
        if (!become_idle(bound)) return failed("final reads: " + first_busy());
        std::string missing;
        for (const auto& consumer : consumers_)
            if (!within(bound, [&] { return (missing = consumer.lock()->missing()).empty(); }))
                return failed(missing);
        if (!finish_holders(bound) || !finish_etcd_clients(bound) || !finish_brokers(bound) ||
            !finish_services(merchants_, bound) || !finish_services(subscribers_, bound) ||
            !finish_services(submitters_, bound) || !finish_services(copiers_, bound) ||
            !finish_topics(bound) || !finish_devices(bound) || !finish_keepers(bound))
            return false;
        for (const auto& registrar : registrars_) {
            if (!within(bound, [&] { return (missing = registrar.lock()->missing()).empty(); }))
                return failed(missing);
            if (registrar.lock()->dns_answers() > 0) cluster_.world().faults().hit("names.served");
        }
        if (!finish_stream(&StreamTrial::missing_at_end, bound)) return false;
        const auto settled = [&] { return (missing = cluster_.settled(schedule.core)).empty(); };
        if (!within(bound, settled)) return failed("" + missing);
        if (operator_ && !operator_->waits_for().empty()) return failed(operator_->waits_for());
        cluster_.compare_contents(schedule.core);
        return true;
    }

    bool become_idle(Duration bound) {
        const auto is_idle = [](const auto& client) { return client.lock()->idle(); };
        return within(bound, [&] { return std::ranges::all_of(clients_, is_idle); });
    }

    bool stop_clients(Duration bound) {
        seen_.stopping = true;
        return become_idle(bound) || failed(first_busy());
    }

    bool finish_stream(std::string (StreamTrial::*ask)(), Duration bound) {
        std::string missing;
        const auto is_done = [&] { return (missing = (*stream_.*ask)()).empty(); };
        return !stream_ || within(bound, is_done) || failed(missing);
    }

    bool finish_holders(Duration bound) {
        for (const auto& holder : holders_)
            if (!within(bound, [&] { return holder.lock()->is_done(); }))
                return failed("the holder of a lock cannot read its lists");
        count("locks.written", holdings_.written);
        count("locks.fenced", holdings_.fenced);
        count("locks.fenced_by_era", holdings_.fenced_by_era);
        count("locks.sealed_lists", holdings_.seals.size());
        return true;
    }

    bool finish_etcd_clients(Duration bound) {
        for (const auto& writer : etcd_writers_)
            if (!within(bound, [&] { return writer.lock()->is_done(); }))
                return failed("a client of etcd cannot read, or a lease does not end");
        for (const auto& watcher : etcd_watchers_)
            if (!within(bound, [&] { return watcher.lock()->is_up_to_date(); }))
                return failed("a watch does not reach revision " + std::to_string(etcd_.known));
        if (auto breach = sim::judge(etcd_)) add_finding("etcd", std::move(*breach));
        count("etcd.revisions", etcd_.log.size());
        count("etcd.watches", etcd_.watches.size());
        count("etcd.leases", etcd_.leases.size());
        return true;
    }

    // A wrong delivery may be the reason why the queues do not become empty.
    bool finish_brokers(Duration bound) {
        if (profile_.world.brokers.low == 0) return true;
        const BrokerHistory& history = brokers_.books().history;
        const bool is_empty = within(bound, [&] { return brokers_.missing().empty(); });
        auto breach = judge_deliveries(history);
        if (!breach && is_empty) breach = judge_outcome(history);
        if (breach) add_finding("broker", std::move(*breach));
        for (const auto& [site, hits] : brokers_.books().sites)
            count(site.c_str(), hits);
        if (!is_empty) return failed(brokers_.missing());
        brokers_.rest();
        return true;
    }

    void start_keepers() {
        const auto doors = cluster_.addresses(&Machine::zookeeper_door);
        for (uint64_t i = 0; i < profile_.world.keepers.low; ++i)
            cluster_.add_client<Keeper>("keeper" + std::to_string(i), doors, zoo_);
    }

    bool finish_keepers(Duration bound) {
        if (zoo_.keepers == 0) return true;
        const bool are_served = within(bound, [&] { return zoo_.finished == zoo_.keepers; });
        if (!zoo_.breach.empty()) add_finding("zookeeper", zoo_.breach);
        count("zookeeper.events", zoo_.events);
        count("zookeeper.moves", zoo_.moves);
        count("zookeeper.holds", zoo_.holds);
        return are_served || failed("a client of ZooKeeper cannot read");
    }

    void start_devices() {
        const auto doors = cluster_.addresses(&Machine::mqtt_door);
        for (uint64_t i = 0; i < profile_.world.devices.low; ++i)
            devices_.push_back(
                cluster_.add_client<Device>("device" + std::to_string(i), doors, fleet_));
    }

    bool finish_devices(Duration bound) {
        if (devices_.empty()) return true;
        std::string missing;
        for (const auto& device : devices_)
            if (!within(bound, [&] { return (missing = device.lock()->missing()).empty(); })) break;
        if (!fleet_.breach.empty()) add_finding("broker", fleet_.breach);
        count("devices.received", fleet_.received);
        count("devices.repeated", fleet_.repeated);
        count("devices.plain", fleet_.plain);
        count("devices.wills", fleet_.wills);
        return missing.empty() || failed(missing);
    }

    bool finish_topics(Duration bound) {
        if (profile_.world.topics.low == 0) return true;
        const bool is_done = within(bound, [&] { return topics_.missing().empty(); });
        if (auto breach = topics_.has_log() ? sim::judge(topics_.books().history) : std::nullopt)
            add_finding("topics", std::move(*breach));
        for (const auto& [site, hits] : topics_.books().sites)
            count(site.c_str(), hits);
        return is_done || failed(topics_.missing());
    }

    bool finish_services(const auto& services, Duration bound) {
        for (const auto& service : services) {
            if (!within(bound, [&] { return service.lock()->missing().empty(); }))
                return failed(service.lock()->missing());
            for (const auto& [site, hits] : service.lock()->sites())
                count(site.c_str(), hits);
        }
        return true;
    }

    void count(const char* site, uint64_t hits) {
        if (hits > 0) result_.stats.sites[site] += hits;
    }

    // One answer may be luck: there has to be a time in which every client gets most of what it
    // asks for, whichever nodes it asks. Late elections may still spoil the first of these times.
    bool serves_most(Duration bound) {
        const auto most = [&] { return first_refused().empty(); };
        for (const Duration end = cluster_.now() + bound; cluster_.now() < end;) {
            const Duration from = cluster_.now();
            for (const auto& client : clients_)
                client.lock()->count_within(from, from + kCounted);
            cluster_.world().run_for(kCounted + kTail);
            if (most()) return true;
        }
        return false;
    }

    Timeline timeline() const {
        Timeline out = cluster_.timeline();
        out.nodes = static_cast<uint32_t>(cluster_.machines().size());
        out.begin = begin_;
        out.end = begin_ + profile_.world.duration;
        out.command_timeout = cluster_.sizes().command_timeout;
        out.asked = seen_.asked;
        return out;
    }

    void expect() {
        const Timeline timeline = this->timeline();
        Timeline quiet;
        const auto rate = [](const Expectation& e) { return e.what == "rate"; };
        if (std::ranges::any_of(scenario_.expected, rate))
            quiet = Run(quiet_of(scenario_), profile_.seed, {{}, factory_}).quiet();
        for (const Expectation& e : scenario_.expected) {
            const std::string text =
                e.what == "returns" ? brokers_.late_return(e.within) : unmet(e, timeline, quiet);
            if (!text.empty()) add_finding("expect " + e.what, text);
        }
    }

    // As run_checks() takes it.
    std::optional<Duration> expiry() const {
        for (const Expectation& e : scenario_.expected)
            if (e.what == "expiry") return e.within;
        return {};
    }

    bool within(Duration bound, const std::function<bool()>& done) {
        // Asked now and then: it costs more than an event.
        for (const Duration end = cluster_.now() + bound; cluster_.now() < end;) {
            if (done()) return true;
            cluster_.world().run_for(milliseconds(20));
        }
        return done();
    }
    bool failed(std::string text) {
        add_finding("liveness", std::move(text));
        report_.findings.back().text += cluster_.describe_nodes();
        return false;
    }
    void add_finding(std::string check, std::string text) {
        cluster_.say(text);
        report_.findings.push_back({Verdict::Violation, std::move(check), text + "\n", {}});
    }
    std::string first_unserved(Duration since) const {
        for (const auto& client : clients_)
            if (!client.lock()->answered_since(since))
                return client.lock()->describe() + " and was not answered since everything healed";
        return {};
    }
    std::string first_refused() const {
        for (const auto& client : clients_)
            if (!client.lock()->half_answered())
                return client.lock()->describe() + ", though everything has healed";
        return {};
    }
    std::string first_busy() const {
        for (const auto& client : clients_)
            if (!client.lock()->idle()) return client.lock()->describe();
        return {};
    }

    // --- clients -------------------------------------------------------------------------------

    void add_client(const std::string& name, Client::Plan plan) {
        const bool is_at_first_site = !plan.may_write;
        const auto client = cluster_.add_client<Client>(name, std::move(plan), seen_);
        if (is_at_first_site) clients_.push_back(client);
    }

    static std::vector<Door> doors(const Cluster& site, const std::vector<uint32_t>& nodes) {
        std::vector<Door> doors;
        for (const uint32_t i : nodes)
            doors.push_back({i, site.machines()[i]->door});
        return doors;
    }

    // A keyspace that is dropped with its keys: once, some time from now on, or never.
    std::function<void(bool)> note_drop(const std::string& keyspace) {
        if (keyspace != cluster_.keyspaces().front()) return [](bool) {};  // that of the workload
        const OpSource source(profile_.workloads[0], 0, kOperatorId, cluster_.keyspaces(), true,
                              Prng(0));
        Op op;
        op.client = kOperatorId;
        op.kind = OpKind::Wipe;
        op.keys = source.all_keys();
        const auto id = seen_.recorder.invoked(seen_.now(), std::move(op));
        return [this, id](bool refused) {
            refused ? seen_.recorder.failed(id, seen_.now())
                    : seen_.recorder.unknown(id, seen_.now());
        };
    }

    void start_clients() {
        cluster_.on_forced_drop([this](const std::string& name) { return note_drop(name); });
        start_clients(cluster_, 0, nullptr);
        if (const Cluster* second = cluster_.second_site())
            start_clients(*second, kSecondSiteClients, stream_->second_site_writes());
    }

    void start_clients(const Cluster& site, uint64_t id, const bool* may_write) {
        for (size_t w = 0; w < profile_.workloads.size(); ++w) {
            const Workload& workload = profile_.workloads[w];
            std::vector<uint32_t> nodes;
            for (uint64_t i = std::min(workload.doors.low, profile_.nodes()) - 1;
                 i < profile_.nodes(); ++i)
                if (nodes.empty() || i < workload.doors.high)
                    nodes.push_back(static_cast<uint32_t>(i));
            for (uint64_t i = 0; i < workload.clients.low; ++i) {
                Client::Plan plan;
                plan.id = ++id;
                plan.doors = doors(site, nodes);
                plan.may_write = may_write;
                Prng& prng = cluster_.prng();
                plan.pipeline = prng.between(workload.pipeline.low, workload.pipeline.high);
                plan.gap = Duration(seconds(1)) * static_cast<int64_t>(workload.clients.low) /
                           static_cast<int64_t>(workload.rate.low);
                plan.timeout = workload.timeout;
                plan.reconnect = workload.reconnect.low;
                plan.source.emplace(workload, w, plan.id, cluster_.keyspaces(),
                                    cluster_.keyspaces_come_and_go(), prng.split());
                add_client("c" + std::to_string(id), std::move(plan));
            }
        }
    }

    void start_consumers() {
        if (profile_.world.consumers.low == 0) return;
        const auto all = cluster_.addresses(&Machine::door);
        for (uint64_t i = 1; i <= profile_.world.consumers.low; ++i)
            consumers_.push_back(
                cluster_.add_client<Consumer>("f" + std::to_string(i), all, seen_));
        cluster_.after_each_look([this, next = Duration()]() mutable {
            Process* process = cluster_.process(cluster_.prng().below(cluster_.machines().size()));
            if (cluster_.now() < next || !process || !process->ready()) return;
            next = cluster_.now() + milliseconds(200);
            process->keep_histories();
        });
    }

    void start_holders() {
        if (profile_.world.holders.low == 0) return;
        for (int i = 0; i < 3; ++i) {
            holdings_.lists.push_back("guarded" + std::to_string(i));
            for (const std::string& keyspace : cluster_.keyspaces())
                holdings_.lists.push_back(keyspace + ":guarded" + std::to_string(i));
        }
        holdings_.catalogue = [this] { return newest_catalogue(); };
        const auto all = cluster_.addresses(&Machine::door);
        for (uint64_t i = 1; i <= profile_.world.holders.low; ++i)
            holders_.push_back(
                cluster_.add_client<LockHolder>("h" + std::to_string(i), all, seen_, holdings_));
    }

    std::shared_ptr<const catalogue::Catalogue> newest_catalogue() {
        for (size_t i = 0; i < cluster_.machines().size(); ++i) {
            const Process* process = cluster_.process(i);
            auto known = process && process->ready() ? process->whole_catalogue() : nullptr;
            if (known && known->generation > catalogue_->generation) catalogue_ = std::move(known);
        }
        return catalogue_;
    }

    // Every second watcher has all keys.
    void start_etcd_clients() {
        const auto all = cluster_.addresses(&Machine::etcd_door);
        for (uint64_t i = 1; i <= profile_.world.etcd.low; ++i) {
            const std::string number = std::to_string(i);
            etcd_writers_.push_back(
                cluster_.add_client<EtcdWriter>("e" + number, all, seen_, etcd_));
            const std::string prefix = i % 2 == 1 ? "" : i % 4 == 2 ? "a" : "b";
            etcd_watchers_.push_back(
                cluster_.add_client<EtcdWatcher>("w" + number, all, seen_, etcd_, prefix));
        }
    }

    // A check connects to a numeric address, so that is the name of each machine.
    void start_registrars() { start_services(registrars_, "10.9.0.", profile_.world.services.low); }

    void start_services() {
        const std::string keyspace = cluster_.keyspaces().empty() ? "" : cluster_.keyspaces()[0];
        start_services(merchants_, "10.9.2.", profile_.world.flows.low, keyspace);
        start_services(submitters_, "10.9.4.", profile_.world.programs.low,
                       cluster_.sizes().programs);
        start_services(subscribers_, "10.9.3.", profile_.world.deliveries.low);
        // Histories are kept only for consumers.
        if (profile_.world.consumers.low > 0)
            start_services(copiers_, "10.9.5.", profile_.world.topics.low);
    }

    template <typename Service>
    void start_services(std::vector<std::weak_ptr<Service>>& started, const std::string& network,
                        uint64_t count, const auto&... more) {
        const auto all = cluster_.addresses(&Machine::door);
        for (uint64_t i = 1; i <= count; ++i) {
            const std::string address = network + std::to_string(i);
            started.push_back(cluster_.add_client<Service>(address, address, all, more..., seen_));
        }
    }

    // Every key that may have been written, once more, through every node.
    void start_readers(const Schedule& schedule) {
        const auto keys = written_keys(seen_.recorder.history());
        for (const uint32_t node : schedule.core) {
            Client::Plan plan;
            plan.id = kReaderIds + node;
            plan.doors = doors(cluster_, {node});
            plan.pipeline = 8;
            plan.gap = milliseconds(1);
            plan.timeout = {seconds(5), seconds(5)};
            for (const std::string& key : keys)
                plan.script.push_back(final_read(key));
            add_client("r" + std::to_string(node + 1), std::move(plan));
        }
    }

    // --- verdict -------------------------------------------------------------------------------

    // The findings in the order of their weight: what clients were told, what the replicas did, and
    // only then that something did not come to its end, which may be a consequence.
    void judge() {
        CheckReport unfinished = std::exchange(report_, {});
        seen_.stopping = true;
        History history = seen_.recorder.take();
        if (stream_) stream_->prepare(history);
        CheckReport checked = run_checks(history, scenario_.checks, {}, expiry());
        // Without an end there are no final reads; that alone is not what is wrong.
        if (!unfinished.findings.empty())
            std::erase_if(checked.findings,
                          [](const Finding& f) { return f.verdict == Verdict::Undecided; });
        if (stream_ && checked.verdict() != Verdict::Violation)
            checked.add(stream_->judge(history, scenario_.checks));
        report_.add(std::move(checked));
        for (const std::string& breach : stream_ ? stream_->breaches() : std::vector<std::string>())
            add_finding("stream", breach);
        for (const std::string& strange : seen_.strange)
            add_finding("replies", strange);
        for (const std::string& breach : trial_ ? trial_->breaches() : std::vector<std::string>())
            add_finding("trial", breach);
        for (const std::string& breach : cluster_.breaches())
            add_finding("replicas", breach);
        report_.add(std::move(unfinished));

        SeedStats& stats = result_.stats;
        stats.seed = profile_.seed;
        stats.verdict = report_.verdict();
        count_operations(history, stats);
        cluster_.add_stats(stats);
        if (trial_) trial_->add_stats(stats);
        if (operator_) stats.stages = operator_->stages_under_faults();
        if (seen_.timeouts > 0) stats.sites["client.timeout"] += seen_.timeouts;
        if (seen_.replies_lost > 0) stats.sites["client.reply_lost"] += seen_.replies_lost;
        if (const uint64_t seen = expirations_seen(history)) stats.sites["key.expired"] += seen;
        if (stats.verdict != Verdict::Pass) {
            const Finding* worst = &report_.findings.front();
            for (const Finding& f : report_.findings)
                if (f.verdict == stats.verdict) {
                    worst = &f;
                    break;
                }
            stats.failure = worst->check + ": " + worst->text.substr(0, worst->text.find('\n'));
        }
        Trace trace;
        trace.add(cluster_.world().trace_hash());
        trace.add(print(history));
        result_.hash = trace.hash();
        result_.events = cluster_.world().events_executed();
        result_.profile = print(profile_);
        result_.explanation = report_.print();
        result_.history = std::move(history);
    }

    const Scenario& scenario_;
    const Profile profile_;
    const ProcessFactory factory_;
    Observations seen_;
    BrokerClients brokers_{seen_};
    TopicClients topics_{seen_};
    Fleet fleet_{seen_};
    Zoo zoo_{seen_};
    std::vector<std::weak_ptr<Device>> devices_;
    Duration begin_{0};  // of the safety phase
    RunResult result_;
    CheckReport report_;
    Cluster cluster_;
    std::optional<NodeOperator> operator_;
    std::unique_ptr<Trial> trial_;
    std::unique_ptr<StreamTrial> stream_;
    std::vector<std::weak_ptr<Client>> clients_;
    std::vector<std::weak_ptr<Consumer>> consumers_;
    std::vector<std::weak_ptr<LockHolder>> holders_;
    Holdings holdings_;
    std::vector<std::weak_ptr<Registrar>> registrars_;
    std::vector<std::weak_ptr<Submitter>> submitters_;
    std::vector<std::weak_ptr<Merchant>> merchants_;
    std::vector<std::weak_ptr<Subscriber>> subscribers_;
    std::vector<std::weak_ptr<Copier>> copiers_;
    std::shared_ptr<const catalogue::Catalogue> catalogue_ =
        std::make_shared<catalogue::Catalogue>();
    std::vector<std::weak_ptr<EtcdWriter>> etcd_writers_;
    std::vector<std::weak_ptr<EtcdWatcher>> etcd_watchers_;
    EtcdHistory etcd_;
};

}  // namespace

Scenario spelled_out(const Scenario& scenario, uint64_t seed) {
    const Profile profile = draw(scenario, seed);
    World world(seed);
    (void)world.split_prng();
    Scenario out;
    out.world = profile.world;
    out.workloads = profile.workloads;
    out.checks = scenario.checks;
    out.expected = scenario.expected;
    for (const DrawnFault& drawn : profile.faults)
        if (drawn.level != FaultLevel::Off)
            if (auto rest = std::visit(NotScheduled{}, drawn.fault))
                out.faults.push_back(std::move(*rest));
    for (const FaultEvent& event : draw_schedule(profile, world).events)
        out.script.steps.push_back(step_of(event));
    return out;
}

RunResult run_seed(const Scenario& scenario, uint64_t seed, const RunOptions& options) {
    return Run(scenario, seed, options).go();
}

}  // namespace asterias::sim
