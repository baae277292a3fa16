#include "service/names/keeper.h"

#include "base/hash.h"
#include "core/store/facet.h"
#include "facet/names/requests.h"
#include "facet/parse/use.h"
#include "facet/sql/findings.h"
#include "service/cluster/access.h"

namespace asterias::names {
namespace {

using admin::FindingCode;

constexpr Duration kLongStale = seconds(10), kLongDelay = seconds(5);

// Counts names and remembers the first one.
struct Tally {
    std::string first;
    size_t count = 0;

    void add(const std::string& name) {
        if (count++ == 0) first = name;
    }
    std::string text() const {
        return "'" + first + "'" + (count > 1 ? " and " + std::to_string(count - 1) + " more" : "");
    }
};

std::string seconds_text(Duration time) { return std::to_string(time / seconds(1)) + " s"; }

}  // namespace

Keeper::Keeper(NamesParts parts, const std::vector<port::Shard*>& shards)
    : parts_(std::move(parts)),
      follower_(parts_, copy_, file_, checker_, std::bind_front(&Keeper::tell, this)) {
    copy_.write([this](Copy& copy) {
        copy.epoch = stable_hash(to_string(parts_.self) + " " + std::to_string(parts_.start));
    });
    for (port::Shard* shard : shards)
        views_.emplace_back(*shard, copy_, [this, id = shard->id()] {
            follower_.refresh([this, id](const std::string& error) {
                parts_.shard.submit(id, [this, id, error] { view(id).take_answer(error); });
            });
        });
}

void Keeper::tell(DirectoryChanges news) {
    const auto shared = std::make_shared<const DirectoryChanges>(std::move(news));
    for (size_t i = 0; i < views_.size(); ++i)
        parts_.shard.submit(ShardId(i), [&to = views_[i], shared] { to.take(*shared); });
}

void Keeper::allow(Networks check_networks, Owners address_owners) {
    copy_.write([&](Copy& copy) {
        copy.check_networks = std::move(check_networks);
        copy.address_owners = std::move(address_owners);
    });
}

void Keeper::set_paused(bool is_paused) {
    if (copy_.own().is_paused == is_paused) return;
    copy_.write([is_paused](Copy& copy) { copy.is_paused = is_paused; });
    checker_.follow_pause();
}

void Keeper::close() {
    follower_.close();
    checker_.close();
    file_.close();
}

admin::Finding Keeper::finding(FindingCode code, std::string what, std::string next) const {
    return {code,
            parts_.self,
            follower_.group(),
            std::string(kv::row_of(kv::Facet::Names).keyspace),
            std::move(what),
            std::move(next)};
}

std::vector<admin::Finding> Keeper::findings() const {
    std::vector<admin::Finding> found;
    const std::string node = "node " + to_string(parts_.self);
    if (const Duration stale = follower_.stale_for(); stale >= kLongStale)
        found.push_back(finding(
            FindingCode::NamesStale,
            copy_.own().state == Copy::State::Missing
                ? node + " has no local copy of the service names, so its DNS answers SERVFAIL"
                : node + " has received no updates of the service names for " +
                      seconds_text(stale) +
                      ", so its DNS may return instances that have failed since",
            "Bring a majority of the replicas of @names back, or repair the network of this "
            "node."));
    if (!file_.trouble().empty())
        found.push_back(
            finding(FindingCode::NamesNotSaved,
                    node + " cannot save its local copy of the service names: " + file_.trouble(),
                    "Make room on its disk, or replace the disk. After a restart "
                    "without a majority, the node would serve old names."));
    if (!checker_.leads() || copy_.own().is_paused) return found;
    if (const Duration delay = checker_.delay(); delay >= kLongDelay)
        found.push_back(
            finding(FindingCode::HealthChecksLate,
                    "health checks run " + seconds_text(delay) +
                        " late, because too many wait for an answer (checks-running-max)",
                    "Give the checks longer intervals or shorter timeouts, or let the "
                    "instances renew leases instead."));
    find_in_directory(found);
    const sql::Servers servers(copy_.own().directory);
    for (const sql::Server& server : servers.all())
        for (admin::Finding& one : sql::judge(server, parts_.shard.clock().wall().millis()))
            found.emplace_back(std::move(one).about({sql::service_of_databases(server.name)}))
                .node = parts_.self;
    return found;
}

void Keeper::find_in_directory(std::vector<admin::Finding>& found) const {
    const Copy& copy = copy_.own();
    Tally down, dangling, forbidden;
    for (const auto& [name, service] : copy.directory.services()) {
        if (!service.all.empty() && service.healthy.empty()) down.add(name);
        if (service.link.empty()) continue;
        Path path;
        path.append(name);
        if (!copy.directory.resolve(path) ||
            (!copy.directory.service(path.view()) && !copy.directory.has_names_below(path.view())))
            dangling.add(name);
    }
    for (const Instance* one : copy.directory.instances())
        if (one->health == Health::Failing &&
            (one->profile || !one->host.empty() ? one->reason.ends_with(kNotAllowed)
                                                : !copy.check_networks.allows(one->address)))
            forbidden.add(one->id);
    if (forbidden.count)
        found.push_back(finding(FindingCode::HealthCheckForbidden,
                                "check-networks does not let node " + to_string(parts_.self) +
                                    " check the instance " + forbidden.text() +
                                    ", so the instance counts as failing",
                                "Add the network with asterias config set check-networks, or "
                                "register the instance without a check.")
                            .about({copy.directory.instance(forbidden.first)->service}));
    if (down.count)
        found.push_back(finding(FindingCode::ServiceDown,
                                "no instance is healthy in the service " + down.text(),
                                "Run asterias service find " + down.first + " --all to see why.")
                            .about({down.first}));
    if (dangling.count)
        found.push_back(finding(FindingCode::ServiceLinkDangling,
                                "no service is reached by the link " + dangling.text(),
                                "Run asterias service list to see the target. Register an "
                                "instance there, or change the link.")
                            .about({dangling.first}));
}

}  // namespace asterias::names

namespace asterias::node {
namespace {

port::Task<Result<Findings>> measure_names(ClusterAccess& access) {
    kv::Command question = names::command_of(names::Call::Changes, {Bytes::literal("0")});
    question.number2 = kv::kAskForUse;
    const kv::Reply used = CO_TRY(co_await access.ask_facet(std::move(question)));
    Findings found;
    if (used.kind == kv::Reply::Kind::Integer)
        found.uses["names-bytes-max"] = static_cast<uint64_t>(used.integer);
    co_return found;
}

}  // namespace

// Measures the size of the registry. Each node's Keeper reports the findings about the names.

Feature names_feature() { return {.facet = kv::Facet::Names, .find = measure_names}; }

}  // namespace asterias::node
