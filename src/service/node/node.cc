#include "service/node/node.h"

#include <algorithm>

#include "port/engine_owner.h"
#include "service/node/calls.h"
#include "service/node/reshard.h"

namespace asterias::node {
namespace {

constexpr size_t kCallsMax = 64;  // that this node works on; anybody may ask
constexpr Duration kJoinInterval = milliseconds(100);
constexpr Duration kJoinTimeout = seconds(2);
constexpr Duration kJoinTimeoutMax = seconds(15);  // a leader is looked for, or all are asked

std::vector<std::unique_ptr<port::Scope>> scopes_of(const std::vector<port::Shard*>& shards) {
    std::vector<std::unique_ptr<port::Scope>> scopes;
    for (auto* shard : shards)
        scopes.push_back(std::make_unique<port::Scope>(*shard));
    return scopes;
}

uint64_t draw(port::Shard& shard) {
    uint64_t v = 0;
    while (v == 0)
        v = shard.entropy().next();
    return v;
}

// What a node keeps beside its identity must not be taken over by one that is born there.
port::Task<Result<void>> expect_empty(port::Disk& disk, std::string directory) {
    auto names = co_await disk.list(directory);
    if (!names) co_return std::unexpected(names.error());
    for (const auto& name : *names)
        if (name == "engine" || name.starts_with("journal-"))
            co_return fail(Errc::Corrupt,
                           directory + " holds " + name +
                               " of a node, but the identity file is lost. It is unknown which "
                               "node this was, so the directory must not take part again.");
    co_return Result<void>{};
}

bool is_loopback(const port::Address& a) { return address_of(a).is_loopback(); }

bool has_place(const Identity& identity, NodeId replace) {
    if (!identity.founding.complete() || !identity.founding.cluster) return false;
    const auto known = catalogue_in(identity);
    const catalogue::Member* member = known ? known->find(identity.node) : nullptr;
    return member && (replace ? member->node == replace : member->nonce == identity.nonce);
}

// A node that got a place and then failed to read the answer would stay in the address book.
Result<void> check_joiner(uint64_t knows, kv::Level level) {
    if (knows >= std::to_underlying(level)) return {};
    return fail(Errc::Conflict,
                "this node runs an earlier version of asterias, which cannot read what the "
                "cluster stores. Start it with the version that the cluster runs.");
}

// Could the other members reach one more of them there?
Result<void> reachable_at(const port::Address& address, const Founding& founding) {
    for (const auto& m : founding.members)
        if (m.peer_address == address)
            return fail(Errc::Conflict,
                        "node " + to_string(m.node) + " of this cluster is already at " +
                            address.describe() +
                            ". Start this node with another --host or --peer-port.");
    const auto& founder = founding.members.front().peer_address;
    if (is_loopback(address) && !is_loopback(founder))
        return fail(Errc::Conflict,
                    "this node gives its address as " + address.describe() +
                        ", where the first node, at " + founder.describe() +
                        ", cannot reach it. Start it with --host and its own address.");
    return {};
}

}  // namespace

// While a founder waits for its members it answers Calls and nothing else.
class Node::FoundingReceiver : public rpc::Receiver {
public:
    explicit FoundingReceiver(Node& node) : node_(node) {}
    void on_frame(const rpc::Peer& from, rpc::Frame frame) override {
        if (frame.header.type != rpc::FrameType::Call || !endpoint) return;
        auto call = rpc::read_call(frame.body);
        Result<Bytes> answer = fail(Errc::Unavailable, "this cluster is still being founded");
        const auto readable = check_joiner(from.level, node_.identity_.founding.level);
        if (!call)
            answer = std::unexpected(call.error());
        else if (call->name == kJoin && !readable)
            answer = std::unexpected(readable.error());
        else if (call->name == kJoin)
            answer = node_.on_join(call->payload);
        const auto header = endpoint->header(rpc::FrameType::CallReply, frame.header.request);
        endpoint->reply(from.link, rpc::FrameType::CallReply, rpc::reply_frame(header, answer));
    }
    // Who has a number got it with the founding record, and that is not there yet.
    Result<void> admit(const rpc::Peer& peer) override {
        return fail(Errc::Conflict, "node " + to_string(peer.node) +
                                        " has no place in a cluster that is still being founded");
    }
    void on_peer_up(const rpc::Peer&, bool) override {}
    void on_peer_down(const rpc::Peer&, bool) override {}
    std::unique_ptr<rpc::Endpoint> endpoint;

private:
    Node& node_;
};

port::Task<Result<void>> init(port::Shard& shard, std::string directory, uint32_t expected_nodes,
                              std::vector<std::string> keyspaces, uint32_t shards) {
    if (expected_nodes == 0 || expected_nodes > 7)
        co_return fail(Errc::InvalidArgument, "--nodes takes 1 to 7");
    for (const auto& k : keyspaces) {
        // Orders name a group by its keyspace: no name may mean two.
        if (auto fine = catalogue::check_name(k); !fine) co_return fine;
        if (std::count(keyspaces.begin(), keyspaces.end(), k) != 1)
            co_return fail(Errc::InvalidArgument, "keyspace '" + k + "' is given more than once");
    }
    if (auto made = co_await shard.disk().create_directories(directory); !made) co_return made;
    auto present = co_await load_identity(shard.disk(), directory);
    if (present || present.error().code != Errc::NotFound)
        co_return fail(Errc::AlreadyExists, directory +
                                                " already holds a node. Start it with: asterias "
                                                "serve --data " +
                                                directory);
    if (auto empty = co_await expect_empty(shard.disk(), directory); !empty) co_return empty;
    Identity id;
    id.node = NodeId(1);
    id.nonce = draw(shard);
    id.shards = shards;
    id.founding.cluster = ClusterId(draw(shard));
    id.founding.expected = expected_nodes;
    id.founding.keyspaces = std::move(keyspaces);
    co_return co_await store_identity(shard.disk(), directory, std::move(id));
}

std::string nobody_lives_in(const std::string& directory) {
    return "there is no node in " + directory +
           ". To create a new cluster:  asterias init --data " + directory +
           "   To join a cluster:  asterias serve --data " + directory + " --join HOST:PORT";
}

Node::Node(std::vector<port::Shard*> shards, Options options, EngineFactory engine,
           Registry& registry, Log log)
    : shards_(std::move(shards)),
      options_(std::move(options)),
      make_engine_(std::move(engine)),
      registry_(registry),
      log_(log.named("node")),
      scopes_(scopes_of(shards_)),
      founding_changed_(std::make_unique<port::Signal>(*shards_[0])),
      steps_changed_(std::make_unique<port::Signal>(*shards_[0])),
      balance_(options_.balance),
      access_(*shards_[0], *scopes_[0], identity_, members_, *this),
      mover_(access_, log_),
      gossip_(access_) {
    members_.resize(shards_.size());
}

Node::~Node() {
    // Members before their scopes and the engine under them.
    scopes_.clear();
    members_.clear();
}

port::Task<Result<catalogue::ClusterSettings>> Node::enter() {
    port::Disk& disk = shards_[0]->disk();
    if (auto made = co_await disk.create_directories(options_.directory); !made)
        co_return std::unexpected(made.error());
    auto lock = disk.lock(options_.directory + "/lock");
    const bool taken = !lock && lock.error().code == Errc::Conflict;  // which may pass
    if (!lock)
        co_return fail(
            taken ? Errc::Unavailable : lock.error().code,
            "cannot use the directory " + options_.directory + ": " + lock.error().context);
    lock_ = std::move(*lock);
    // Before this start takes a place in a cluster, or counts as one: it could never be reached.
    if (auto probe = shards_[0]->net().listen(options_.peer_address, [](const auto&) {}); !probe)
        co_return std::unexpected(probe.error());
    if (auto known = co_await become_someone(); !known) co_return std::unexpected(known.error());
    const auto known = catalogue_in(identity_);
    if (!known) co_return std::unexpected(known.error());
    co_return known->settings;
}

port::Task<Result<void>> Node::start() {
    port::Disk& disk = shards_[0]->disk();
    if (!lock_)
        if (auto entered = co_await enter(); !entered) co_return std::unexpected(entered.error());
    const auto known = co_await check_address();
    if (!known) co_return std::unexpected(known.error());
    if (auto fitted = co_await fit_journals((*known)->level); !fitted) co_return fitted;
    if (count_of(identity_.incarnation) == kStartsMax)
        co_return fail(Errc::Limit, "the node in " + options_.directory +
                                        " has been started too often, and cannot start again");
    // Who may have seen the start before this one asks whether this directory knows of it.
    // Of a later life that is first the moment at which it was given out (replace.cc).
    if (identity_.incarnation) identity_.earlier.push_back(identity_.incarnation);
    if (identity_.earlier.size() > kEarlierStarts)
        identity_.earlier.erase(identity_.earlier.begin());
    identity_.incarnation = next_start(identity_.incarnation, draw(*shards_[0]));

    auto engine = make_engine_(options_.directory + "/engine");
    if (!engine) co_return std::unexpected(engine.error());
    engine_ = std::move(*engine);
    auto owned = co_await port::claim(
        *engine_, *shards_[0], {identity_.founding.cluster, identity_.node, identity_.nonce});
    if (!owned)
        co_return fail(owned.error().code,
                       options_.directory + "/engine: " + owned.error().context);
    if (auto indexed = co_await check_indexes(); !indexed) co_return indexed;
    for (size_t i = 0; i < shards_.size(); ++i)
        members_[i] = std::make_unique<NodeShard>(*shards_[i], identity_, *known, options_,
                                                  *engine_, members_, *this, registry_, log_);
    if (auto opened = co_await on_every_shard(Step::Open); !opened) co_return opened;
    // Here, and not before: a start that fails is seen by nobody, and many of them must not push
    // those that were seen out of `earlier`, or an old copy could pass for one that was long away.
    identity_.born = true;
    if (auto stored = co_await store_identity(disk, options_.directory, identity_); !stored)
        co_return stored;
    if (auto started = co_await on_every_shard(Step::Start); !started) co_return started;
    started_ = true;
    start_parts();
    log_.info("node " + to_string(identity_.node) + " of cluster " +
              to_string(identity_.founding.cluster) + " started, incarnation " +
              std::to_string(count_of(identity_.incarnation)));
    co_return Result<void>{};
}

port::CacheUse Node::cache_use() const {
    const replica::OverlayMemory::Figures leaders(registry_);
    port::CacheUse use = engine_->cache_use();
    use.bytes += static_cast<uint64_t>(leaders.bytes.value());
    use.bytes_max += options_.leader_cache_bytes;
    const uint64_t engine_reads = std::exchange(use.reads, use.reads + leaders.hits.value());
    if (use.reads > 0)
        use.hit_rate = 1 - (1 - use.hit_rate) * static_cast<double>(engine_reads) /
                               static_cast<double>(use.reads);
    return use;
}

void Node::start_parts() {
    surveyor_ =
        std::make_unique<Surveyor>(access_, *engine_, options_.directory, balance_, clocks_);
    balancer_ = std::make_unique<Balancer>(access_, *surveyor_, balance_, registry_, log_);
    roster_ = std::make_unique<Roster>(access_, *surveyor_, balance_, log_);
    on_catalogue();
    port::Scope& scope = *scopes_[0];
    scope.spawn("node.mover", mover_.run());
    scope.spawn("node.gossip", gossip_.run());
    scope.spawn("node.surveyor", surveyor_->run());
    scope.spawn("node.balancer", balancer_->run());
    scope.spawn("node.mind_clocks", mind_clocks());
    scope.spawn("node.own_entry",
                roster_->keep_own_entry({.node = identity_.node,
                                         .peer = address_of(options_.peer_address),
                                         .door = address_of(options_.door_address),
                                         .zone = options_.zone,
                                         .life = life_of(identity_.incarnation)}));
}

void Node::tune(BalanceOptions balance) {
    balance_ = std::move(balance);
    for (const auto& member : members_)
        shards_[0]->submit(member->shard().id(),
                           [m = member.get(), rate = balance_.rate] { m->set_copy_rate(rate); });
}

void Node::on_catalogue() {
    if (!started_ || access_.closing()) return;
    access_.on_catalogue();
    if (keyspaces().has_removed(identity_.node))
        return on_disowned({}, was_removed(identity_.node));
    if (take_settings_) take_settings_(keyspaces().settings);
}

void Node::keep_catalogue(Bytes catalogue, std::function<void(Result<void>)> noted) {
    if (access_.closing()) return;
    identity_.catalogue = std::move(catalogue);
    identity_changed(std::move(noted));
}

std::string Node::fenced_text() const {
    if (identity_.fenced == was_removed(identity_.node))
        return identity_.fenced +
               ", and its data is on other nodes. This directory can be deleted. To use the "
               "machine "
               "again, start it on an empty directory with --join HOST.";
    const std::string node = to_string(identity_.node);
    return identity_.fenced +
           "\nThis directory must not take part again, and restarting it does not help. If node " +
           node +
           " has another directory that it used last, start the node on that one. Otherwise, end "
           "every process that uses a copy of this directory. Then start the node on an empty "
           "directory with --join HOST:PORT --replace " +
           node + ".";
}

// Returns the catalogue that the node starts with.
port::Task<Result<CataloguePtr>> Node::check_address() {
    if (auto& all = identity_.founding.members; all.size() == 1 && identity_.catalogue.empty()) {
        all[0].peer_address = options_.peer_address;
        all[0].door_address = options_.door_address;
    }
    const auto own = std::make_shared<catalogue::Catalogue>(catalogue_in(identity_).value());
    if (own->has_removed(identity_.node)) identity_.fenced = was_removed(identity_.node);
    if (!identity_.fenced.empty()) co_return fail(Errc::Conflict, fenced_text());
    const auto is_here = [this](const catalogue::Catalogue& c) {
        const catalogue::Member* member = c.find(identity_.node);
        return member && address_of(member->peer) == options_.peer_address;
    };
    // No other node knows the only one, so that one may move.
    if (own->nodes.size() == 1 || is_here(*own)) co_return own;
    // The order to move it came while it was down. Gossip brings that catalogue again.
    for (const catalogue::Member& other : own->nodes) {
        if (other.node == identity_.node) continue;
        const auto newer = co_await exchange_catalogue(*shards_[0], identity_.founding, own,
                                                       address_of(other.peer));
        if (newer && is_here(*newer)) co_return own;
    }
    const auto entry = member_named(*own, identity_.node);
    if (!entry) co_return std::unexpected(entry.error());
    const std::string there = entry->peer.describe(), here = options_.peer_address.describe();
    co_return fail(
        Errc::Conflict,
        "the address of this node in its cluster is " + there + ", not " + here +
            ". The other nodes would not find it there. Start it at " + there +
            " (--host, --peer-port), or, while the others are up, first run asterias node move " +
            to_string(identity_.node) + " " + here);
}

port::Task<Result<void>> Node::fit_journals(kv::Level level) {
    const auto dropped =
        co_await drop_other_journals(shards_[0]->disk(), options_.directory, identity_.journal_set);
    if (!dropped || identity_.shards == shards_.size()) co_return dropped;
    if (level == kv::Level::Strings)
        co_return fail(
            Errc::Conflict,
            options_.directory + " was created with --shards " + std::to_string(identity_.shards) +
                ". Start the node with that number. It can be changed after asterias upgrade "
                "finalize.");
    auto changed = co_await reshard(*shards_[0], options_, identity_,
                                    static_cast<uint32_t>(shards_.size()), log_);
    if (!changed) co_return std::unexpected(changed.error());
    identity_ = std::move(*changed);
    co_return Result<void>{};
}

void Node::give_up_orders() { access_.close(); }

port::Task<> Node::close() {
    give_up_orders();
    if (!engine_) co_return;
    co_await on_every_shard(Step::Close);
    for (auto& scope : scopes_)
        if (scope == scopes_.front()) co_await scope->close();
}

// ------------------------------------------------------------------------------- steps on shards

port::Task<Result<void>> Node::on_every_shard(Step step) {
    steps_left_ = shards_.size();
    steps_result_ = {};
    for (size_t i = 0; i < shards_.size(); ++i) {
        if (i == 0)
            scopes_[0]->spawn("node.step", run_step(0, step));
        else
            shards_[0]->submit(shards_[i]->id(), [this, i, step] {
                scopes_[i]->spawn("node.step", run_step(i, step));
            });
    }
    while (steps_left_ > 0)
        co_await steps_changed_->wait();
    co_return steps_result_;
}

port::Task<> Node::run_step(size_t i, Step step) {
    Result<void> result;
    switch (step) {
        case Step::Open:
            result = co_await members_[i]->open();
            break;
        case Step::Start:
            result = members_[i]->start();
            break;
        case Step::Close:
            co_await members_[i]->close();
            break;
    }
    if (i == 0)
        step_done(i, std::move(result));
    else
        shards_[i]->submit(shards_[0]->id(), [this, i, r = std::move(result)]() mutable {
            step_done(i, std::move(r));
        });
}

void Node::step_done(size_t, Result<void> result) {
    if (!result && steps_result_) steps_result_ = std::move(result);
    --steps_left_;
    steps_changed_->notify();
}

// ------------------------------------------------------------------------------- other starts

void Node::on_peer_start(NodeId node, Incarnation start) {
    if (access_.closing()) return;
    for (const auto& member : members_)
        shards_[0]->submit(member->shard().id(),
                           [m = member.get(), node, start] { m->note_start(node, start); });
    Incarnation& seen = identity_.seen[node];
    if (start <= seen) return;
    seen = start;
    identity_changed();
}

void Node::on_disowned(NodeId by, std::string why) {
    if (access_.closing() || !identity_.fenced.empty()) return;
    const bool removed = why == was_removed(identity_.node);
    identity_.fenced = removed ? why : "node " + to_string(by) + " refused this node: " + why;
    if (!removed) log_.error(identity_.fenced);
    identity_changed();
}

// Also while the node closes: a shard waits for it.
void Node::on_held(GroupId group, ReplicaId replica, std::function<void(Result<void>)> noted) {
    ReplicaId& held = identity_.held[group];
    held = std::max(held, replica);
    identity_changed(std::move(noted));
}

// The only place where somebody begins to wait for a write: one is under way or begins here.
void Node::identity_changed(std::function<void(Result<void>)> noted) {
    if (noted) noted_.push_back(std::move(noted));
    identity_changed_ = true;
    if (std::exchange(identity_kept_, false)) scopes_[0]->spawn("node.keep", keep_identity());
}

// One write at a time, the latest. If it fails what was seen is known until this process ends.
port::Task<> Node::keep_identity() {
    while (std::exchange(identity_changed_, false)) {
        Identity kept = identity_;
        const auto waiting = std::exchange(noted_, {});
        auto stored =
            co_await store_identity(shards_[0]->disk(), options_.directory, std::move(kept));
        if (!stored) log_.error("cannot write the identity file: " + stored.error().describe());
        for (const auto& noted : waiting)
            noted(stored);
    }
    identity_kept_ = true;
    if (identity_.fenced.empty() || std::exchange(ended_, true)) co_return;
    const bool removed = identity_.fenced == was_removed(identity_.node);
    const Error why{removed ? Errc::Closed : Errc::Conflict, fenced_text()};
    if (end_)
        end_(why);
    else
        shards_[0]->fatal(why.context.c_str());
}

// ------------------------------------------------------------------------------- birth

port::Task<Result<void>> Node::become_someone() {
    auto identity = co_await load_identity(shards_[0]->disk(), options_.directory);
    if (identity) {
        identity_ = std::move(*identity);
        if (!identity_.node) co_return co_await join();
        if (auto fits = check_join(); !fits) co_return fits;
        if (!identity_.founding.complete()) co_return co_await found();
        founding_stored_ = true;
        co_return Result<void>{};
    }
    if (identity.error().code != Errc::NotFound) co_return std::unexpected(identity.error());
    if (auto empty = co_await expect_empty(shards_[0]->disk(), options_.directory); !empty)
        co_return empty;
    if (options_.join.host.empty())
        co_return fail(Errc::NotFound, nobody_lives_in(options_.directory));
    identity_.nonce = draw(*shards_[0]);
    identity_.shards = static_cast<uint32_t>(shards_.size());
    // The nonce is kept before it is used: a joiner that crashes asks again as the same one.
    if (auto stored = co_await store_identity(shards_[0]->disk(), options_.directory, identity_);
        !stored)
        co_return stored;
    co_return co_await join();
}

// Whoever was told to join and serves a cluster of its own would have two where one was wanted.
// Of a whole cluster of several the address may be another name of a node of it.
Result<void> Node::check_join() {
    catalogue::Catalogue known;
    if (identity_.founding.complete()) known = TRY(catalogue_in(identity_));
    const port::Address& to = options_.join;
    const auto is_there = [&to](const port::Address& a) {
        return a == to || (a.port == to.port && is_loopback(a) && is_loopback(to));
    };
    if (to.host.empty() || is_there(options_.peer_address) ||
        std::ranges::any_of(known.nodes,
                            [&](const auto& m) { return is_there(address_of(m.peer)); }))
        return {};
    if (known.next_node <= NodeId(2))
        return fail(Errc::Conflict,
                    options_.directory +
                        " holds the first node of a cluster of its own, "
                        "so it cannot join the one at " +
                        to.describe() +
                        ". Use asterias init only for the first node of a cluster. To join, start "
                        "with another directory, which need not exist. To continue with this one, "
                        "start without --join (the address of this node is " +
                        options_.peer_address.describe() + ").");
    log_.warn("--join " + to.describe() + " has no effect: " + options_.directory +
              " already holds node " + to_string(identity_.node) +
              " of a cluster, and no node of that cluster has this address");
    return {};
}

port::Task<Result<void>> Node::found() {
    identity_.founding.members = {
        {identity_.node, identity_.nonce, options_.peer_address, options_.door_address}};
    FoundingReceiver receiver(*this);
    if (!identity_.founding.complete()) {
        receiver.endpoint = std::make_unique<rpc::Endpoint>(
            *shards_[0],
            rpc::Identity{identity_.founding.cluster, Incarnation(1), identity_.node, {}},
            options_.rpc, receiver, registry_, log_);
        if (auto listening = receiver.endpoint->listen(options_.peer_address); !listening)
            co_return listening;
        log_.info("founding: waiting for " + std::to_string(identity_.founding.expected - 1) +
                  " more at " + options_.peer_address.describe());
        while (!identity_.founding.complete())
            co_await founding_changed_->wait();
        // None of them has heard a number yet.
        number_members(identity_.founding.members);
    }
    auto stored = co_await store_identity(shards_[0]->disk(), options_.directory, identity_);
    founding_stored_ = stored.has_value();
    if (receiver.endpoint) co_await receiver.endpoint->close();
    co_return stored;
}

port::Task<Result<void>> Node::join() {
    if (options_.join.host.empty())
        co_return fail(Errc::InvalidArgument,
                       "the node in " + options_.directory +
                           " has not joined its cluster yet. Start it with --join HOST:PORT");
    log_.info("joining the cluster of " + options_.join.describe());
    const Bytes request =
        encode(JoinRequest{identity_.nonce, options_.peer_address, options_.door_address,
                           options_.replace, options_.zone});
    Duration timeout = options_.replace ? kJoinTimeoutMax : kJoinTimeout;
    for (std::string told;;) {
        const rpc::CallBody call{std::string(kJoin), request, std::to_underlying(options_.knows)};
        auto answer = co_await rpc::call_once(*shards_[0], options_.join, call, timeout);
        if (answer) {
            auto joined = decode_joined(*answer);
            if (!joined) co_return std::unexpected(joined.error());
            identity_.node = joined->node;
            identity_.incarnation = joined->before;
            identity_.founding = std::move(joined->founding);
            identity_.catalogue = std::move(joined->catalogue);
            if (!has_place(identity_, options_.replace))
                co_return fail(Errc::Corrupt,
                               "the answer of " + options_.join.describe() +
                                   " to the join request describes an incomplete cluster, or one "
                                   "without this node");
            founding_stored_ = true;
            co_return co_await store_identity(shards_[0]->disk(), options_.directory, identity_);
        }
        if (answer.error().code == Errc::Conflict) co_return std::unexpected(answer.error());
        std::string why = answer.error().describe();
        const Errc code = answer.error().code;
        if (code == Errc::Corrupt || code == Errc::Unsupported || code == Errc::Timeout ||
            code == Errc::Closed)
            why += "; check that " + options_.join.describe() + " is the --peer-port of a node";
        if (code == Errc::Timeout) timeout = std::min(2 * timeout, kJoinTimeoutMax);
        // Once, not at every attempt.
        if (std::exchange(told, why) != why) log_.warn("not joined yet, still trying: " + why);
        co_await port::sleep(*shards_[0], kJoinInterval);
    }
}

void Node::on_call(rpc::CallBody call, std::function<void(Result<Bytes>)> answer) {
    if (call.name == kJoin) {
        const kv::Level level = started_ ? keyspaces().level : identity_.founding.level;
        if (const auto readable = check_joiner(call.level, level); !readable)
            return answer(std::unexpected(readable.error()));
        const auto request = decode_join(call.payload);
        if (!request ||
            (!request->replace && std::ranges::count(identity_.founding.members, request->nonce,
                                                     &FoundingMember::nonce)))
            return answer(on_join(call.payload));
    }
    if (!started_ || access_.closing())
        return answer(fail(Errc::Unavailable, "the node is starting or stopping"));
    if (calls_ >= kCallsMax)
        return answer(fail(Errc::Unavailable, "the node is working on too many requests"));
    ++calls_;
    scopes_[0]->spawn(
        "node.call",
        answer_call(std::move(call), [this, to = std::move(answer)](Result<Bytes> result) {
            --calls_;
            to(std::move(result));
        }));
}

port::Task<> Node::answer_call(rpc::CallBody call, std::function<void(Result<Bytes>)> answer) {
    if (call.name == kJoin) {
        const JoinRequest request = decode_join(call.payload).value();
        auto asked = request.replace ? give_place(request) : roster_->admit(request);
        const auto joined = co_await std::move(asked);
        answer(joined ? Result<Bytes>(encode(*joined)) : std::unexpected(joined.error()));
    } else if (call.name == kSeen) {
        answer(co_await on_seen(call.payload));
    } else if (call.name == kPlace) {
        answer(co_await on_place(call.payload));
    } else if (call.name == kWhy) {
        answer(Bytes::copy(co_await findings_json(call.payload.str())));
    } else if (call.name == kSample && reporter_) {
        answer(co_await reporter_(call.payload));
    } else if (call.name == kReplica) {
        const auto order = decode_order(call.payload);
        if (!order) co_return answer(std::unexpected(order.error()));
        const auto done = co_await order_here(*order);
        answer(done ? Result<Bytes>(Bytes::copy(*done)) : std::unexpected(done.error()));
    } else if (call.name == kSlice) {
        answer(co_await mover_.answer_slice(call.payload));
    } else if (call.name == kCatalogue) {
        answer(gossip_.answer(call.payload));
    } else if (call.name == kReport) {
        answer(encode(co_await surveyor_->report()));
    } else if (call.name == kCursor) {
        wire::Reader in(call.payload);
        const uint64_t cursor = in.u64();
        if (!in.ok() || !cursors_) co_return answer(fail(Errc::NotFound, "no such cursor"));
        cursors_(cursor, std::move(answer));
    } else if (call.name == kClock) {
        wire::Writer out(8);
        out.u64(static_cast<uint64_t>(shards_[0]->clock().wall().micros));
        answer(out.take());
    } else if (call.name == kLevel) {
        wire::Writer out(1);
        out.u8(std::to_underlying(options_.knows));
        answer(out.take());
    } else if (call.name == kHttp) {
        const bool any = !options_.http_address.host.empty();
        answer(Bytes::copy(any ? options_.http_address.describe() : ""));
    } else {
        answer(fail(Errc::Unsupported, "there is no call named '" + call.name + "'"));
    }
}

Result<Bytes> Node::on_join(const Bytes& payload) {
    auto request = decode_join(payload);
    if (!request) return std::unexpected(request.error());
    Founding& founding = identity_.founding;
    if (request->replace)
        return fail(Errc::Conflict,
                    "this cluster is still being founded, so there is no node to replace. Start "
                    "without --replace.");
    for (const auto& m : founding.members) {
        if (m.nonce != request->nonce) continue;
        if (founding.complete() && founding_stored_) return encode(Joined{m.node, {}, founding});
        return fail(Errc::Unavailable, "waiting for the other founding members");
    }
    if (founding.complete()) return fail(Errc::Unavailable, "this cluster is still being founded");
    // What is written into the founding record stays.
    if (auto fine = reachable_at(request->peer_address, founding); !fine)
        return std::unexpected(fine.error());
    founding.members.push_back({NodeId(founding.members.size() + 1), request->nonce,
                                request->peer_address, request->door_address});
    founding_changed_->notify();
    return fail(Errc::Unavailable, "waiting for the other founding members");
}

}  // namespace asterias::node
