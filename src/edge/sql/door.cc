#include "edge/sql/door.h"

#include <set>

#include "base/awake.h"
#include "edge/shared/context.h"
#include "edge/shared/gateway.h"
#include "edge/shared/records/roll.h"
#include "edge/sql/limits.def"
#include "edge/sql/options.h"
#include "facet/etcd/steps.h"
#include "facet/sql/servers.h"
#include "port/net.h"
#include "port/scope.h"
#include "proto/postgres/opening.h"
#include "service/names/view.h"

namespace asterias::edge_sql {
namespace {

// One side of a connection that is passed through. Until it is joined to the other side, its owner
// receives its bytes. Threading: one shard.
class End final : private port::ConnectionHandler {
public:
    // Neither may destroy this object. `gone` may be called more than once.
    struct Owner {
        std::function<port::Consumed(const Bytes&)> take;
        std::function<void()> gone;
    };

    End(std::unique_ptr<port::Connection> connection, Owner owner)
        : owner_(std::move(owner)), connection_(std::move(connection)) {
        connection_->start(*this);
    }

    port::Connection& connection() { return *connection_; }
    void send(std::string_view bytes) { connection_->out().append(bytes); }
    // No callback follows.
    void close() {
        if (!std::exchange(is_closed_, true)) connection_->close_after_flush();
    }
    // A client that has closed its half still receives its answers.
    void join_server(End& server) {
        other_ = &server;
        server.other_ = this;
        may_close_half_ = true;
        connection_->pause_reading(false);
    }

private:
    static constexpr size_t kWindowBytes = size_t{128} * 1024;

    port::Consumed on_data(const Bytes& available) override {
        if (!other_) return owner_.take(available);
        port::Connection& to = other_->connection();
        // A short piece is copied, because it would hold on to a whole read buffer.
        if (available.size() < Chain::kChunkBytes)
            to.out().append(available.view());
        else
            to.out().append(available);
        if (to.unsent() > kWindowBytes) {
            connection_->pause_reading(true);
            to.drain_to(kWindowBytes / 2);
        }
        return {available.size()};
    }
    void on_drained() override {
        if (other_) other_->connection().pause_reading(false);
    }
    void on_end_of_stream() override {
        may_close_half_ ? other_->connection().end_output() : owner_.gone();
    }
    void on_closed(const Error&) override {
        is_closed_ = true;
        owner_.gone();
    }

    const Owner owner_;
    End* other_ = nullptr;
    bool may_close_half_ = false, is_closed_ = false;
    const std::unique_ptr<port::Connection> connection_;
};

// The state that the SQL sessions of one shard share. Threading: that shard.
struct SqlParts {
    edge::Context& gateway;
    const Options options;
    std::function<void(uint64_t session)> dismiss;  // destroys a session after this turn

    sql::Servers servers{};
    // True if the node has received no updates for so long that the primary may have changed.
    bool is_cut_off = false;
    size_t turn = 0;  // the round-robin counter for choosing a standby
    port::Scope scope{gateway.shard};
    Gauge& connections =
        gateway.registry.gauge("asterias_sql_connections", "Connections to the SQL ports.");
    Counter& refused = gateway.registry.counter(
        "asterias_sql_refused_total", "Connections to the SQL ports that have reached no replica.");

    bool is_paused() const {
        names::View* view = gateway.about.names;
        return view && view->read([](const names::Copy& copy) { return copy.is_paused; });
    }
};

// One connection to an SQL port.
// 1. Until a copy has answered the first message, the session may send it to another one. No
//    other byte is ever sent twice.
// 2. It ends as soon as the registry no longer lets its copy serve it.
// 3. A request to cancel names no database, so it goes to one copy after the other.
// Threading: one shard.
class Session {
public:
    Session(SqlParts& parts, uint64_t id, sql::Wish wish, std::unique_ptr<port::Connection> client);
    ~Session();

    // The servers may have changed.
    void review();
    // The user is one of PostgreSQL and not of the cluster, so it is part of the detail.
    edge::Sighting sighting() const {
        edge::Sighting seen{peer_, began_};
        if (!opening_.user.empty())
            seen.detail = "role " + opening_.user + ", database " + opening_.database;
        return seen;
    }

private:
    enum class State : uint8_t { Opening, Seeking, Passing, Ended };
    using Kind = postgres::Opening::Kind;

    port::Consumed take_opening(const Bytes& available);
    void negotiate();
    void begin();
    const sql::Server* find_server() const;
    void seek();
    void seek_again(Duration delay);
    // `net` outlives the task.
    static port::Task<> dial(edge::Weak<Session> weak, port::Net& net, port::Address address);
    port::Consumed take_greeting(const Bytes& available);
    void lose_server();
    void refuse(const postgres::Refusal& refusal);
    void end();

    SqlParts& parts_;
    const uint64_t id_;
    const sql::Wish wish_;
    port::PeerIdentity peer_;  // is_encrypted: the client has asked PostgreSQL for TLS
    const Instant began_ = parts_.gateway.now();
    State state_ = State::Opening;
    uint8_t negotiations_ = 0;
    bool awaits_consent_ = false, has_looked_ = false;
    postgres::Opening opening_;
    std::string message_;  // the bytes of the opening
    std::string server_name_;
    std::optional<sql::Copy> copy_;  // that is dialed or used
    std::vector<sql::Copy> uncancelled_;
    uint64_t attempt_ = 0;
    End client_;
    std::optional<End> server_;
    edge::Timer deadline_{parts_.gateway.shard}, again_{parts_.gateway.shard};
    edge::Anchor<Session> anchor_{*this};
};

constexpr Duration kDialTime = seconds(2), kSeekAgain = milliseconds(200);
constexpr size_t kShownNameBytes = 63;

// Any user with the right to its name can register an instance, so its address is not trusted.
bool may_reach(const edge::About& about, const names::Ip& address) {
    return about.names->read([&](auto& copy) { return copy.check_networks.allows(address); }) ||
           std::ranges::any_of(about.layout().nodes, [&](const edge::Layout::Node& node) {
               return names::Ip::parse(node.redis.host) == address;
           });
}

Session::Session(SqlParts& parts, uint64_t id, sql::Wish wish,
                 std::unique_ptr<port::Connection> client)
    : parts_(parts),
      id_(id),
      wish_(wish),
      peer_(client->peer()),
      client_(std::move(client),
              {std::bind_front(&Session::take_opening, this),
               // A disconnect does not abort a cancel request, as some clients leave at once.
               [this] { opening_.kind == Kind::Cancel ? void() : end(); }}) {
    parts_.connections.add(1);
    deadline_.start(seconds(kOpeningSecondsMax), [this] {
        refuse({"08P01", "the startup message has not come in time (sql-opening-seconds-max)"});
    });
}

Session::~Session() { parts_.connections.add(-1); }

// The session keeps reading from a waiting client, so that it notices a disconnect.
port::Consumed Session::take_opening(const Bytes& available) {
    size_t used = 0;
    while (state_ == State::Opening) {
        auto read = postgres::read_opening(available.view().substr(used));
        if (!read) {
            refuse({"08P01", read.error().context});
            return {};
        }
        if (read->kind == Kind::Incomplete) return {used};
        opening_ = std::move(*read);
        message_ = available.view().substr(used, opening_.bytes);
        used += opening_.bytes;
        opening_.kind == Kind::TlsRequest || opening_.kind == Kind::GssRequest ? negotiate()
                                                                               : begin();
    }
    if (state_ == State::Seeking && used < available.size())
        client_.connection().pause_reading(true);
    return {used};
}

void Session::negotiate() {
    if (peer_.is_encrypted || ++negotiations_ > 2)
        return refuse({"08P01", "the client has asked for encryption too often"});
    peer_.is_encrypted = opening_.kind == Kind::TlsRequest && parts_.options.needs_tls();
    client_.send(peer_.is_encrypted ? "S" : "N");
}

void Session::begin() {
    peer_.is_encrypted = opening_.kind == Kind::TlsHello;
    if (opening_.kind == Kind::Startup && parts_.options.needs_tls())
        return refuse({"28000", "this cluster takes only TLS; connect with sslmode=require"});
    if (opening_.kind == Kind::Cancel)
        for (const sql::Server& server : parts_.servers.all())
            for (const sql::Copy& copy : server.copies)
                if (server.keeps(copy, wish_) && may_reach(parts_.gateway.about, copy.address))
                    uncancelled_.push_back(copy);
    state_ = State::Seeking;
    deadline_.start(parts_.options.wait, [this] {
        refuse({"57P03", "this node has reached no primary in time (sql-wait); run asterias why"});
    });
    seek();
}

// Falls back to the user name, because tools such as createdb log in to the database `postgres`.
const sql::Server* Session::find_server() const {
    const sql::Servers& servers = parts_.servers;
    if (!server_name_.empty()) return servers.of_database(server_name_);
    if (peer_.is_encrypted) return servers.of_host(opening_.host);
    const sql::Server* found = servers.of_database(opening_.database);
    return found ? found : servers.of_database(opening_.user);
}

void Session::seek() {
    server_.reset();
    const sql::Server* server = find_server();
    // The restored names lead to the servers of the cluster that was saved.
    if (parts_.is_paused())
        return refuse({"57P03", "this cluster is a paused restore; see asterias why"});
    if (opening_.kind == Kind::Cancel) {
        if (uncancelled_.empty()) return end();
        copy_ = uncancelled_.back();
        uncancelled_.pop_back();
        again_.start(kDialTime, [this] { seek_again({}); });
    } else if (!parts_.gateway.about.takes_writes()) {
        // The names of a standby lead to the servers of the other site.
        return refuse({"57P03", "this site takes no writes; connect to the primary site"});
    } else if (parts_.is_cut_off) {
        return refuse({"57P03", "this node is cut off from the cluster; connect to another one"});
    } else if (!server) {
        // Retry once, because another node may have created the database a moment ago.
        if (!std::exchange(has_looked_, true)) return seek_again(kSeekAgain);
        return refuse({"3D000", "database \"" + opening_.database.substr(0, kShownNameBytes) +
                                    "\" does not exist; see asterias sql list and sql create"});
    } else {
        server_name_ = server->name;
        const auto choices = server->choices(wish_);
        if (choices.empty()) return seek_again(kSeekAgain);
        copy_ = *choices[wish_ == sql::Wish::Read ? parts_.turn++ % choices.size() : 0];
        if (!may_reach(parts_.gateway.about, copy_->address))
            return refuse({"08004", "the setting check-networks does not let this node reach " +
                                        copy_->address.text()});
    }
    parts_.scope.spawn("sql.dial", dial(anchor_.weak(), parts_.gateway.shard.net(),
                                        {copy_->address.text(), copy_->port}));
}

void Session::seek_again(Duration delay) {
    ++attempt_;
    copy_.reset();
    if (server_) server_->close();
    again_.start(delay, [this] { seek(); });
}

port::Task<> Session::dial(edge::Weak<Session> weak, port::Net& net, port::Address address) {
    const uint64_t attempt = weak.get()->attempt_;
    auto connection = co_await net.connect_plain(std::move(address), kDialTime);
    Session* self = weak.get();
    if (!self || self->state_ != State::Seeking || self->attempt_ != attempt) co_return;
    if (!connection) co_return self->lose_server();
    self->server_.emplace(std::move(*connection),
                          End::Owner{std::bind_front(&Session::take_greeting, self),
                                     [self] { self->lose_server(); }});
    self->awaits_consent_ = self->peer_.is_encrypted;
    self->server_->send(self->peer_.is_encrypted ? postgres::kTlsRequest : self->message_);
}

port::Consumed Session::take_greeting(const Bytes& available) {
    if (std::exchange(awaits_consent_, false)) {
        available.view() == "S" ? server_->send(message_) : lose_server();
    } else if (opening_.kind == Kind::Cancel || postgres::cannot_connect_now(available.view())) {
        lose_server();
    } else {
        state_ = State::Passing;
        deadline_.cancel();
        client_.send(available.view());
        client_.join_server(*server_);
    }
    return {available.size()};
}

void Session::lose_server() {
    if (state_ != State::Seeking) return end();
    seek_again(opening_.kind == Kind::Cancel ? Duration() : kSeekAgain);
}

void Session::review() {
    if (!copy_ || opening_.kind == Kind::Cancel) return;
    if (!peer_.is_encrypted && parts_.options.needs_tls()) return end();
    const sql::Server* server = find_server();
    if (parts_.is_cut_off || !server || !server->keeps(*copy_, wish_)) lose_server();
}

void Session::refuse(const postgres::Refusal& refusal) {
    parts_.refused.add();
    if (!peer_.is_encrypted && opening_.kind != Kind::Cancel) client_.send(message_of(refusal));
    end();
}

void Session::end() {
    if (std::exchange(state_, State::Ended) == State::Ended) return;
    deadline_.cancel();
    again_.cancel();
    client_.close();
    if (server_) server_->close();
    parts_.dismiss(id_);
}

}  // namespace

// What a node does for the servers beside its connections. Threading: shard 0.
class Upkeep {
public:
    explicit Upkeep(SqlParts& parts) : parts_(parts) {}

    // Call it after each change of the servers, and now and then while there are any.
    void run();

private:
    void show(const sql::Server& server, uint64_t backup_age_seconds);
    void compact();

    SqlParts& parts_;
    std::set<std::string> shown_;
    Instant compact_at_{};
    int64_t old_revision_ = 0;  // that etcd's store had one sql-etcd-history ago
    edge::Anchor<Upkeep> anchor_{*this};
};

namespace {

constexpr Duration kCompactionTime = seconds(5);
const execute::StreamId kCompactionStream(UINT64_MAX - 5432);  // clients' stream IDs start at 1

constexpr Duration kReadAfter = milliseconds(20), kLookEvery = seconds(1);
// Longer than an election, and shorter than the lease of Patroni's primary.
constexpr Duration kCutOffAfter = seconds(10);

class Door final : public edge::Door {
public:
    Door(edge::Gateway& gateway, Options options)
        : parts_{gateway, std::move(options), [this](uint64_t id) { dismiss(id); }} {}

    Result<void> listen() override;
    port::Address address() const override { return writes_->address(); }
    size_t connections() const override { return 2 * sessions_.size(); }
    void list(edge::Roll& roll) override {
        roll.take(std::ranges::subrange(sessions_.lower_bound(roll.from), sessions_.end()));
    }
    port::Task<> close() override;

private:
    Result<std::unique_ptr<port::Listener>> open(uint16_t number, sql::Wish wish);
    void accept(sql::Wish wish, std::unique_ptr<port::Connection> connection);
    void dismiss(uint64_t id);
    void read_servers();

    SqlParts parts_;
    Upkeep upkeep_{parts_};
    std::unique_ptr<port::Listener> writes_, reads_;
    std::map<uint64_t, Session> sessions_;
    std::vector<uint64_t> dismissed_;
    uint64_t last_session_ = 0;
    AwakeClock awake_;
    std::optional<Instant> current_at_;  // when the node last followed the registry
    std::optional<names::View::Watcher> watcher_;
    edge::Timer reading_{parts_.gateway.shard}, dismissing_{parts_.gateway.shard};
};

Result<void> Door::listen() {
    writes_ = TRY(open(parts_.options.address.port, sql::Wish::Write));
    if (parts_.options.read_port != 0)
        reads_ = TRY(open(parts_.options.read_port, sql::Wish::Read));
    read_servers();
    return {};
}

// TLS ends at PostgreSQL, so that SCRAM can bind a login to it.
Result<std::unique_ptr<port::Listener>> Door::open(uint16_t number, sql::Wish wish) {
    edge::DoorOptions own = parts_.options;
    own.address.port = number;
    return own.listener(parts_.gateway.shard, {.accept = std::bind_front(&Door::accept, this, wish),
                                               .is_never_encrypted = true});
}

void Door::accept(sql::Wish wish, std::unique_ptr<port::Connection> connection) {
    if (!reading_.running()) read_servers();
    if (connections() + 2 <= parts_.options.descriptors()) {
        ++last_session_;
        sessions_.try_emplace(last_session_, parts_, last_session_, wish, std::move(connection));
        return;
    }
    parts_.refused.add();
    const auto error = postgres::message_of({"53300", "this node has no file descriptor left"});
    connection->out().append(std::string_view(error));
    connection->close_after_flush();
}

void Door::dismiss(uint64_t id) {
    dismissed_.push_back(id);
    if (dismissing_.running()) return;
    dismissing_.start({}, [this] {
        for (const uint64_t ended : std::exchange(dismissed_, {}))
            sessions_.erase(ended);
    });
}

void Door::read_servers() {
    names::View& view = *parts_.gateway.about.names;
    const Instant now = awake_.look(parts_.gateway.now());
    awake_.set_interval(kLookEvery);
    watcher_.emplace(view, "", [this] { reading_.start(kReadAfter, [this] { read_servers(); }); });
    view.read([&](const names::Copy& copy) {
        parts_.servers = sql::Servers(copy.directory);
        if (copy.state == names::Copy::State::Current) current_at_ = now;
    });
    parts_.is_cut_off = !current_at_ || now - *current_at_ > kCutOffAfter;
    for (auto& [id, session] : sessions_)
        session.review();
    if (parts_.gateway.shard.id().value == 0) upkeep_.run();
    if (!parts_.servers.all().empty()) reading_.start(kLookEvery, [this] { read_servers(); });
}

port::Task<> Door::close() {
    writes_.reset();
    reads_.reset();
    watcher_.reset();
    reading_.cancel();
    sessions_.clear();
    co_await parts_.scope.close();
}

}  // namespace

// Metrics cannot be unregistered, so the metrics of a dropped server are set to 0.
void Upkeep::run() {
    std::set<std::string> gone = std::exchange(shown_, {});
    const int64_t now_ms = parts_.gateway.shard.clock().wall().micros / 1000;
    for (const sql::Server& server : parts_.servers.all()) {
        show(server, server.backup_age_seconds(now_ms));
        shown_.insert(server.name);
        gone.erase(server.name);
    }
    for (const std::string& name : gone)
        show({name}, 0);
    if (!shown_.empty() && !parts_.is_paused()) compact();
}

void Upkeep::show(const sql::Server& server, uint64_t backup_age_seconds) {
    Registry& registry = parts_.gateway.registry;
    const std::string labels = "server=\"" + server.name + "\"";
    const sql::Copy* primary = server.find(sql::Role::Primary);
    uint64_t lag_seconds = 0;
    for (const sql::Copy& copy : server.copies)
        lag_seconds = std::max(lag_seconds, copy.lag_seconds.value_or(0));
    registry
        .gauge("asterias_sql_primary_node", "Node of the primary of a PostgreSQL server, or 0.",
               labels)
        .set(primary ? primary->node : 0);
    registry.gauge("asterias_sql_synchronous_copies", "Standbys that have every commit.", labels)
        .set(std::ranges::count(server.copies, sql::Role::Synchronous, &sql::Copy::role));
    registry
        .gauge("asterias_sql_missing_copies",
               "Replicas of a PostgreSQL server that are not the primary and do not follow it.",
               labels)
        .set(server.missing_copies());
    registry
        .gauge("asterias_sql_lag_seconds", "Largest lag of a standby that follows the primary.",
               labels)
        .set(lag_seconds);
    registry
        .gauge("asterias_sql_backup_age_seconds",
               "Time since the last base backup of a PostgreSQL server.", labels)
        .set(backup_age_seconds);
}

// Compacts the etcd history, because Patroni writes every few seconds and never compacts it.
void Upkeep::compact() {
    edge::Context& gateway = parts_.gateway;
    if (parts_.options.etcd_history == Duration() || gateway.now() < compact_at_) return;
    compact_at_ = gateway.now() + parts_.options.etcd_history;
    if (old_revision_ > 0)
        gateway.strategy.execute(
            {etcd::command_of(etcd::Step::Compact, etcd::Effect::Frees,
                              etcd::encode(etcd::CompactionRequest{old_revision_})),
             {},
             kCompactionTime,
             kCompactionStream},
            [](const execute::Outcome&) {});
    gateway.strategy.execute({etcd::command_of(etcd::Step::Revision, etcd::Effect::Reads),
                              {},
                              kCompactionTime,
                              kCompactionStream},
                             [self = anchor_.weak()](const execute::Outcome& outcome) {
                                 const auto stepped = etcd::stepped_in(outcome.reply);
                                 if (self.get() && stepped && *stepped)
                                     self.get()->old_revision_ = (*stepped)->revision;
                             });
}

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options) {
    return std::make_unique<Door>(gateway, std::move(options));
}

}  // namespace asterias::edge_sql
