// edge/sql/session.h: one connection to an SQL port.
// 1. Until a copy has answered the first message, the session may send it to another one. No
//    other byte is ever sent twice.
// 2. It ends as soon as the registry no longer lets its copy serve it.
// 3. A request to cancel names no database, so it goes to one copy after the other.
// Threading: one shard.
#pragma once

#include "edge/shared/context.h"
#include "edge/shared/records/roll.h"
#include "edge/sql/options.h"
#include "facet/sql/servers.h"
#include "port/net.h"
#include "port/scope.h"
#include "proto/postgres/opening.h"
#include "service/names/view.h"

namespace asterias::edge_sql {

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

}  // namespace asterias::edge_sql
