#include "edge/shared/gateway.h"

#include "base/databases.h"
#include "edge/shared/caller.h"
#include "edge/shared/users/permits.h"
#include "proto/resp/errors.h"

namespace asterias::edge {
namespace {

constexpr std::string_view kTooManyCommands =
    "THROTTLED nothing was done: this user has reached its commands-per-second";

// Looks up the command's spec, and refuses commands that need a connection of their own.
std::variant<const resp::CommandSpec*, resp::CommandRefused> resolve_in_call(
    const resp::Request& command) {
    auto resolved = resp::resolve_command(command);
    const auto* spec = std::get_if<const resp::CommandSpec*>(&resolved);
    if (!spec || !needs_connection(**spec)) return resolved;
    return resp::CommandRefused{
        "NOCONNECTION '" + std::string((*spec)->name) +
        "' needs a connection of its own. Use the Redis port; over HTTP there are "
        "/v1/transaction, If-Match, ?db=N and Authorization"};
}

}  // namespace

size_t Context::bulk_group_count(kv::Facet kind) const {
    return about.feed ? about.feed->layout().bulk_group_count(kind) : kv::kBulkGroupsLeast;
}

size_t Context::queue_group_count() const {
    return about.feed ? about.feed->layout().queue_group_count() : 0;
}

Metrics::Metrics(Registry& registry)
    : commands(registry.counter("asterias_resp_commands_total", "Commands received from clients.")),
      accepted(registry.counter("asterias_resp_connections_total", "Client connections accepted.")),
      refused(registry.counter("asterias_resp_refused_connections_total",
                               "Client connections refused because maxclients was reached.")),
      busy(registry.counter("asterias_resp_busy_total",
                            "Commands refused because inflight-bytes-max was reached.")),
      cut_turns(
          registry.counter("asterias_resp_cut_turns_total",
                           "Times that the commands of a connection had to continue in a later "
                           "turn of the event loop.")),
      connected(registry.gauge("asterias_resp_connections", "Client connections open now.")),
      blocked(registry.gauge("asterias_resp_blocked_clients",
                             "Connections waiting for an element, as in BLPOP, or for the end of "
                             "a CLIENT PAUSE.")),
      tracking_clients(
          registry.gauge("asterias_resp_tracking_clients", "Connections with CLIENT TRACKING on.")),
      tracked_keys(
          registry.gauge("asterias_resp_tracked_keys",
                         "Keys that CLIENT TRACKING tracks, counted once for each shard.")),
      tracked_items(registry.gauge("asterias_resp_tracked_items",
                                   "Pairs of a tracked key and a connection that has read it.")),
      tracked_prefixes(registry.gauge("asterias_resp_tracked_prefixes",
                                      "Prefixes of CLIENT TRACKING, counted once for each shard.")),
      durations(registry) {}

Gateway::Gateway(port::Shard& home, execute::Strategy& store, About node, Options settings,
                 Registry& figures, const Log& parent)
    : Context{*this, home, store, std::move(node), settings, figures, parent} {
    shard.add_turn_hook(port::TurnPhase::Work, *this);
    recorder.tune();
    notifications.tune();
}

Gateway::~Gateway() { shard.remove_turn_hook(*this); }

GiveUp Gateway::run(Call call, Answered done) {
    const auto refuse = [&done](std::string_view why, std::optional<size_t> at = {}) {
        done({.reply = error_of(why), .refused_at = at});
        return nullptr;
    };
    if (draining_) return refuse(kNotServing);
    const bool visits_application =
        is_application_database(call.database) && !call.user.restrictions();
    if (call.database >= databases_of(call.user) && !visits_application)
        return refuse(resp::kDbIndexOutOfRange);
    const resp::CommandSpec* spec = nullptr;
    for (size_t i = 0; i < call.commands.size(); ++i) {
        const auto resolved = resolve_in_call(call.commands[i]);
        if (const auto* refused = std::get_if<resp::CommandRefused>(&resolved))
            return call.transaction ? refuse(refused->text, i) : refuse(refused->text);
        spec = std::get<const resp::CommandSpec*>(resolved);
    }
    if (call.transaction) spec = &resp::command_spec(resp::CommandId::Exec);
    if (call.user.has_rate()) {
        if (call.user.account->backlog(now()) > Duration::zero()) {
            Logins(shard, options.guard, call.door)
                .record_limit(call.user, call.peer, "commands-per-second");
            recorder.count_refusal(kTooManyCommands);
            return refuse(kTooManyCommands);
        }
        call.user.account->spend(std::max<size_t>(call.commands.size(), 1), now());
    }
    if (!call.trace.empty() && about.carries_traces && !about.carries_traces()) call.trace = {};
    Caller& caller = calls_.emplace_front(*this, *spec, std::move(call), std::move(done));
    caller.admit(calls_.begin());
    return caller.while_alive([&caller] { caller.give_up(); });
}

void Gateway::drain() {
    draining_ = true;
    tracer.drain();
    for (auto next = calls_.begin(); next != calls_.end();)
        next++->give_up();
    drain_timer_.start(options.drain_timeout, [this] {
        while (!calls_.empty())
            calls_.back().end();
    });
}

void Gateway::tune(const Live& live) {
    static_cast<Live&>(options) = live;
    recorder.tune();
    notifications.tune();
    if (on_tuned) on_tuned();
}

// A client that review() ends is destroyed later, so the map does not change during the loop.
void Gateway::review_users() {
    for (const auto& [id, client] : clients)
        review(*client);
    if (on_tuned) on_tuned();
}

limits::Uses Gateway::uses() const {
    return {{"maxclients", metrics.connected.value()},
            {"inflight-bytes-max", command_budget.bytes()},
            {"replies-bytes-max", reply_budget.bytes()},
            {"scan-cursors-max", cursors.size()},
            {"scan-cursors-bytes-max", cursors.bytes()},
            {"pubsub-names-bytes-max", about.messages ? about.messages->names_bytes() : 0}};
}

// The flags are read first, so that most writes do not make the shards contend for them.
void Gateway::note_growth(const AccountPtr& account) {
    Usage& usage = *account->usage;
    if (!usage.has_grown.load()) usage.has_grown.store(true);
    if (usage.is_watched.load() || usage.is_watched.exchange(true)) return;
    const auto hand_over = [account](Gateway& first) {
        if (first.watch_quota) first.watch_quota(account);
    };
    if (about.visit) return about.visit({ShardId(0)}, hand_over);
    shard.post([only = anchor.weak(), hand_over] {
        if (only.get()) hand_over(*only.get());
    });
}

uint64_t Gateway::new_client_id() {
    if (!about.count_client) return ++last_client_;
    return about.count_client() * gateway_count() + shard.id().value;
}

Client* Gateway::find(uint64_t id) const {
    const auto it = clients.find(id);
    return it == clients.end() ? nullptr : it->second;
}

Feature& Gateway::feature(resp::CommandGroup group, MakeFeature make) {
    auto& slot = features_.at(std::to_underlying(group));
    if (!slot) slot = make(*this);
    return *slot;
}

Feature* Gateway::interceptor_of(const execute::Request& request, const Feature* after) const {
    for (const auto& one : features_) {
        if (!after && one && one->intercepts(request)) return one.get();
        if (one.get() == after) after = nullptr;
    }
    return nullptr;
}

execute::Placers Gateway::placers_for(uint64_t client, const kv::ClientRequest& identity) {
    execute::Placers placers;
    for (const auto& one : features_)
        if (auto placer = one ? one->placer_for(*this, client, identity) : nullptr)
            placers.push_back(std::move(placer));
    return placers;
}

void Gateway::on_turn_end() {
    ended_calls_.clear();
    turn_budget.begin_turn();
    monitors.on_turn_end();
}

}  // namespace asterias::edge
