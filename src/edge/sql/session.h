// edge/sql/session.h: one connection to an SQL port.
// 1. Until a copy has answered the first message, the session may send it to another one. No
//    other byte is ever sent twice.
// 2. It ends as soon as the registry no longer lets its copy serve it.
// 3. A request to cancel names no database, so it goes to one copy after the other.
// Threading: one shard.
#pragma once

#include "edge/shared/records/roll.h"
#include "edge/sql/end.h"
#include "edge/sql/parts.h"
#include "proto/postgres/opening.h"

namespace asterias::edge_sql {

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
