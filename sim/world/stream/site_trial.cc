#include "sim/world/stream/site_trial.h"

#include "service/node/node.h"
#include "service/site/driver.h"
#include "sim/check/checks.h"

namespace asterias::sim {
namespace {

constexpr Duration kLookInterval = milliseconds(100);
constexpr Duration kLagRounding = milliseconds(2);
constexpr uint64_t kFinalStandbyReader = kSecondSiteClientsEnd, kPromotedState = 5000;
constexpr uint64_t kFinalPrimaryReader =
    kSecondSiteClientsEnd - 1;                         // if the first site is stranded
constexpr uint64_t kProbeStreams = uint64_t{1} << 61;  // above those of connections and trials

size_t site_of(const Op& op) {
    return op.client >= kSecondSiteClients && op.client < kSecondSiteClientsEnd;
}

std::vector<std::string> http_addresses(const Cluster& site) {
    std::vector<std::string> all;
    all.reserve(site.machines().size());
    for (const auto& machine : site.machines())
        all.push_back(machine->http_door().describe());
    return all;
}

std::shared_ptr<const catalogue::Catalogue> catalogue_of(Cluster& site) {
    return site.ready({0}) ? site.process(0)->whole_catalogue() : nullptr;
}

}  // namespace

SiteTrial::SiteTrial(Cluster& cluster, const Profile& profile, Observations& seen)
    : StreamTrial(cluster, profile, seen),
      wants_force_(profile.world.stream == "promote"),
      second_writes_(!wants_force_) {
    sites_[0].cluster = &cluster;
    sites_[0].leads.push_back({Duration(0)});
    promoted_reads_.now = seen.now;
}

port::Task<> SiteTrial::invite(node::Node& node) {
    const auto token = co_await node.site().invite({.own = http_addresses(cluster_)});
    if (token) token_ = *token;
    cluster_.tell("operator: invite a standby: " + (token ? "done" : token.error().describe()));
}

bool SiteTrial::is_founded() {
    if (token_.empty()) {
        if (!is_busy(cluster_)) send(cluster_, std::bind_front(&SiteTrial::invite, this));
        return false;
    }
    if (sites_[1].cluster) return rewind_ ? follows_after_rewind() : follows(1);
    Cluster& second = *(sites_[1].cluster = &cluster_.add_second_site(token_));
    const LinkProfile link{.delay = draw_ms(1, 50), .jitter = draw_ms(0, 10)};
    for (const auto& near : cluster_.machines())
        for (const auto& far : second.machines()) {
            cluster_.world().set_link(near->index, far->index, link);
            cluster_.world().set_link(far->index, near->index, link);
        }
    second.boot_all();
    rests_until_ = kNever;
    tick();
    return false;
}

bool SiteTrial::follows_after_rewind() {
    has_followed_ |= follows(1);
    if (!has_followed_ || !rewind_->advance()) return false;
    if (sites_[0].status.diverged && sites_[1].status.diverged) repeat(Order::Follow, 1);
    if (Cluster& standby = *sites_[1].cluster; standby.ready({0})) {
        kv::Command both{.op = kv::Op::Batch};
        for (const std::string_view key : {Rewind::kLost, Rewind::kKept})
            both.batch.push_back({.op = kv::Op::Get, .keys = {Bytes::literal(key)}});
        standby.process(0)->execute(
            {.command = std::move(both), .stream = execute::StreamId(kProbeStreams + ++probes_)},
            [this](const execute::Outcome& outcome) {
                const auto& values = outcome.reply.items;
                if (values.size() != 2 || values[1].kind != kv::Reply::Kind::Bulk) return;
                has_kept_key_ = true;
                if (values[0].kind == kv::Reply::Kind::Bulk)
                    breach("the standby mixes two histories");
            });
    }
    return has_kept_key_ && follows(1);
}

void SiteTrial::start() {
    sites_[1].cluster->begin_faults(make_schedule(profile_, prng_.split()));
    rests_until_ = now() + draw_ms(1000, 6000);
}

void SiteTrial::heal() {
    is_healed_ = true;
    cut_until_ = {};
    sites_[1].cluster->heal(sites_[1].cluster->founders());
    if (std::exchange(is_cut_, false)) set_cut(stage_ == Stage::Forcing);
}

void SiteTrial::set_cut(bool is_cut) {
    if (std::exchange(is_cut_, is_cut) == is_cut) return;
    cluster_.say(is_cut ? "the sites are cut" : "the sites are connected");
    if (is_cut) count("sites.cut");
    World& world = cluster_.world();
    for (const auto& near : cluster_.machines())
        for (const auto& far : sites_[1].cluster->machines())
            is_cut ? world.cut(near->index, far->index) : world.heal(near->index, far->index);
}

port::Task<> SiteTrial::look(size_t site, node::Node& node) {
    const Duration asked = now();
    admin::Site status = co_await node.site().status();
    Site& own = sites_[site];
    if (status.phase != own.status.phase)
        cluster_.tell("site " + std::to_string(site + 1) + " is " + status.phase);
    if (status.phase == "following" && status.lag_ms) {
        const Duration through = asked - milliseconds(*status.lag_ms) - kLagRounding;
        if (through > own.has_through.rbegin()->second) own.has_through[now()] = through;
    }
    own.status = std::move(status);
    own.asked = asked;
}

port::Task<> SiteTrial::order(Order what, node::Node& node) {
    constexpr const char* kWords[] = {"promote", "cancel", "promote by force", "follow anew"};
    site::Driver& driver = node.site();
    auto asking = what == Order::Cancel   ? driver.cancel()
                  : what == Order::Follow ? driver.follow_anew()
                                          : driver.promote(what == Order::Force);
    const Result<> done = co_await std::move(asking);
    if (done && what == Order::Cancel) count("sites.cancelled");
    cluster_.tell("operator: " + std::string(kWords[std::to_underlying(what)]) + ": " +
                  (done ? "done" : done.error().describe()));
}

void SiteTrial::repeat(Order what, size_t site) {
    if (now() < next_order_ || is_busy(*sites_[site].cluster)) return;
    next_order_ = now() + draw_ms(200, 1500);
    send(*sites_[site].cluster, std::bind_front(&SiteTrial::order, this, what));
}

// A site has one errand at a time. So when it has answered a look, no order is under way there.
void SiteTrial::tick() {
    if (cluster_.faults_on() && !is_cut_ && prng_.chance(0.01))
        cut_until_ = now() + draw_ms(200, 4000);
    advance();
    if (cluster_.faults_on()) probe_versions();
    set_cut(stage_ == Stage::Forcing || now() < cut_until_);
    for (size_t site = 0; site < sites_.size(); ++site)
        if (!is_busy(*sites_[site].cluster))
            send(*sites_[site].cluster, std::bind_front(&SiteTrial::look, this, site));
    cluster_.world().call_at(cluster_.world().now() + kLookInterval, [this] { tick(); });
}

// Writes a key of its own, and reads the version that WATCH and the ETag of HTTP show.
void SiteTrial::probe_versions() {
    Cluster& site = *sites_[primary_].cluster;
    const auto machine = static_cast<uint32_t>(prng_.below(site.machines().size()));
    if (stage_ == Stage::Forcing || !site.ready({machine})) return;
    const Bytes key = Bytes::literal("probe");
    kv::Command both{.op = kv::Op::Batch};
    both.batch = {{.op = kv::Op::Set, .keys = {key}, .values = {key}},
                  {.op = kv::Op::Version, .keys = {key}}};
    site.process(machine)->execute(
        {.command = std::move(both), .stream = execute::StreamId(kProbeStreams + ++probes_)},
        [this, before = revision_](const execute::Outcome& outcome) {
            if (outcome.reply.kind != kv::Reply::Kind::Array) return;
            count("sites.probed");
            const uint64_t revision = outcome.evidence.revision();
            if (revision <= before)
                breach("a write has the revision " + std::to_string(revision) + " after " +
                       std::to_string(before));
            revision_ = std::max(revision_, revision);
            if (!versions_.insert(outcome.reply.items.at(1).items.at(0).integer).second)
                breach("a write has given its key an earlier version again");
        });
}

bool SiteTrial::says(size_t site, std::string_view phase) const {
    return sites_[site].asked >= stage_began_ && sites_[site].status.phase == phase;
}

// A node that lags may still tell of an earlier epoch.
bool SiteTrial::follows(size_t site) const {
    return says(site, "following") && sites_[site].status.lag_ms &&
           sites_[site].status.epoch == sites_[1 - site].status.epoch;
}

void SiteTrial::enter(Stage stage) {
    stage_ = stage;
    stage_began_ = now();
    rests_until_ = now() + (is_healed_ ? Duration(0) : draw_ms(0, 4000));
}

void SiteTrial::begin_change() {
    sites_[primary_].leads.back().until = now();
    epoch_ = sites_[primary_].status.epoch;
    if (!std::exchange(wants_force_, false)) return enter(Stage::Switching);
    enter(Stage::Forcing);
    if (prng_.chance(0.5)) return;
    cluster_.say("the first site loses its power");
    for (const uint32_t machine : cluster_.founders())
        cluster_.switch_off(machine);
}

void SiteTrial::advance() {
    const size_t standby = 1 - primary_;
    const bool is_promoted = says(standby, "serving") && sites_[standby].status.epoch > epoch_ &&
                             !is_busy(*sites_[standby].cluster);
    switch (stage_) {
        case Stage::Resting:
            if (now() >= rests_until_ && follows(standby) &&
                (!is_healed_ || primary_ != 0 || wants_force_))
                begin_change();
            return;
        case Stage::Switching:
            if (!is_promoted)
                return repeat(!is_healed_ && prng_.chance(0.2) ? Order::Cancel : Order::Promote,
                              standby);
            count("sites.switched");
            primary_ = standby;
            sites_[primary_].leads.push_back({now()});
            return enter(Stage::Resting);
        case Stage::Forcing:
            if (now() < rests_until_) return;
            if (!is_promoted) return repeat(Order::Force, standby);
            count("sites.forced");
            primary_ = standby;
            reader_ = read_second_site(promoted_reads_, kPromotedState);
            return enter(Stage::Reading);
        case Stage::Reading:
            if (!reader_.lock()->idle()) return;
            take_promoted_state();
            for (const uint32_t machine : cluster_.founders())
                cluster_.switch_on(machine);
            return enter(Stage::Fencing);
        case Stage::Fencing:
            if (!says(0, "fenced")) return;
            fenced_ = std::min(fenced_, now());
            if (now() < fenced_ + seconds(1)) return;
            discarded_ = now();
            return enter(Stage::Discarding);
        case Stage::Discarding:
            if (says(0, "fenced")) return repeat(Order::Follow, 0);
            if (!follows(0)) return;
            rejoined_ = now();
            return enter(Stage::Resting);
    }
}

std::shared_ptr<Client> SiteTrial::read_second_site(Observations& seen, uint64_t id) {
    Client::Plan plan{.id = id, .pipeline = 8, .gap = milliseconds(1)};
    plan.timeout = {seconds(5), seconds(5)};
    for (const auto& machine : sites_[1].cluster->machines())
        plan.doors.push_back({0, machine->door});
    for (const std::string& key : written_keys(seen_.recorder.history())) {
        Op read = final_read(key);
        read.client = id;
        // Some reads of an element rename its collection to and fro, which a standby refuses.
        if (primary_ == 1 || !encode_command(read).bytes.contains("RENAME"))
            plan.script.push_back(std::move(read));
    }
    World& world = cluster_.world();
    std::shared_ptr<Client> reader;
    world.boot(world.add_node("r" + std::to_string(id), {.authenticated = false}),
               [&](const std::vector<port::Shard*>& shards) {
                   reader =
                       std::make_shared<Client>(*shards[0], std::move(plan), seen, prng_.split());
                   return reader;
               });
    return reader;
}

// No client has written at the promoted site yet, so these reads are of one state.
void SiteTrial::take_promoted_state() {
    promoted_ = {"the promoted site", sites_[1].has_through.rbegin()->second, now(), {}};
    for (const Op& op : promoted_reads_.recorder.history())
        if (op.outcome == Outcome::Ok) promoted_->values[op.keys[0]] = op.results[0];
    for (std::string& strange : promoted_reads_.strange)
        breach(std::move(strange));
    reader_.reset();
    second_writes_ = true;
    sites_[1].leads.push_back({now()});
}

bool SiteTrial::is_stranded() const {
    if (stage_ != Stage::Discarding || !says(0, "following") ||
        !sites_[0].status.waits_for.value_or("").contains("on empty directories"))
        return false;
    const auto old = catalogue_of(cluster_), promoted = catalogue_of(*sites_[1].cluster);
    return old && promoted && std::ranges::any_of(promoted->keyspaces, [&old](const auto& one) {
               return old->has_removed(one.group());
           });
}

std::string SiteTrial::missing() {
    if (is_stranded()) return {};
    if (stage_ == Stage::Resting && primary_ == 0 && !wants_force_ && follows(1)) return {};
    return "the sites do not come to rest: " + to_json(sites_[0].status).text() + " " +
           to_json(sites_[1].status).text();
}

std::string SiteTrial::missing_at_end() {
    if (!quiet_since_) quiet_since_ = now();
    if (primary_ == 0 && sites_[1].has_through.rbegin()->second < *quiet_since_)
        return "the standby does not catch up: " + to_json(sites_[1].status).text();
    if (reader_.expired())
        reader_ =
            read_second_site(seen_, primary_ == 0 ? kFinalStandbyReader : kFinalPrimaryReader);
    if (!reader_.lock()->idle()) return "the standby's final reads: " + reader_.lock()->describe();
    Cluster& second = *sites_[1].cluster;
    if (std::string unsettled = second.settled(second.founders()); !unsettled.empty())
        return "the standby: " + unsettled + "\n" + second.describe_nodes();
    second.compare_contents(second.founders());
    return {};
}

// A read at a standby may have happened before it was sent.
void SiteTrial::age(Op& op) const {
    const Site& site = sites_[site_of(op)];
    const auto has_it = [&op](const Period& period) {
        return period.from <= op.invoked && op.completed <= period.until;
    };
    if (!only_reads(op) || op.outcome != Outcome::Ok || std::ranges::any_of(site.leads, has_it))
        return;
    op.invoked = std::prev(site.has_through.upper_bound(op.invoked))->second;
    op.connection = op.sequence = 0;
    cluster_.world().faults().hit("sites.stale_read");
}

void SiteTrial::prepare(History& history) {
    History kept = promoted_ ? writes_that_make(*promoted_, history, kPromotedState) : History();
    for (Op& op : history) {
        const bool is_first = site_of(op) == 0, reads = only_reads(op);
        if (is_first && !reads && op.outcome == Outcome::Ok && op.invoked > fenced_ &&
            op.completed < rejoined_)
            breach("the fenced site has taken " + print(op));
        // Between these two times, a site changes from the old history to the new one.
        const Duration old_ends = !promoted_ ? Duration::min()
                                  : is_first ? discarded_
                                             : promoted_->latest;
        const Duration new_begins = promoted_ && is_first && reads ? rejoined_ : old_ends;
        const bool is_new = op.invoked >= new_begins;
        if (!is_new && reads && op.completed >= old_ends) continue;
        age(op);
        (is_new ? kept : discarded_history_).push_back(std::move(op));
    }
    history = std::move(kept);
}

CheckReport SiteTrial::judge(const History&, const std::vector<std::string>& checks) {
    if (sites_[1].cluster)
        for (const std::string& text : sites_[1].cluster->breaches())
            breach("at the second site: " + text);
    if (!promoted_) return {};
    CheckReport report = run_checks(discarded_history_, checks);
    std::erase_if(report.findings,
                  [](const Finding& f) { return f.verdict != Verdict::Violation; });
    if (report.findings.empty()) report = check_moments(discarded_history_, {*promoted_}, checks);
    return report;
}

}  // namespace asterias::sim
