// facet/job/records.h: what the keyspace @jobs stores (docs/internals/formats/jobs.md). Times are
// those of the wall clock of the leader, in milliseconds. Threading: values.
#pragma once

#include "facet/job/requests.h"

namespace asterias::job {

// The first byte of a key.
enum class Table : char {
    Due = 'd',      // time, name: the next thing that a program waits for
    Ended = 'e',    // number: the name of a program, in the order of their ends
    Host = 'h',     // session
    Log = 'l',      // serial, number: a Piece
    Program = 'p',  // name
    Spec = 's',     // serial: it is removed when the program has ended
    Waiting = 'w',  // serial: a Hold without a ticket, for a program that wants room
};
using kv::key_of;

struct Head {
    uint64_t last_number = 0;  // serials and tickets
    int64_t made_ms = 0;
    std::vector<uint64_t> members{};
    uint64_t unfinished = 0, ended = 0, waiting = 0, dues = 0;
    uint64_t ended_from = 0;  // no key of Table::Ended is below it
    int64_t due_from_ms = 0;  // likewise
    int64_t armed_ms = 0;     // when the leader's timer calls, or 0
    uint64_t missed_ticks = 0;

    auto fields(this auto& self) {
        return std::tie(self.last_number, self.made_ms, self.members, self.unfinished, self.ended,
                        self.waiting, self.dues, self.ended_from, self.due_from_ms, self.armed_ms,
                        self.missed_ticks);
    }
};

// The room that a copy takes.
struct Hold {
    std::string name;
    uint64_t memory_bytes = 0, ticket = 0;

    auto fields(this auto& self) { return std::tie(self.name, self.memory_bytes, self.ticket); }
};

// A session of a node. The last one of each node stays, and tells what the node could run.
struct Host {
    uint64_t session = 0, node = 0, sequence = 0;
    Offer offer{};
    bool has_lease = false;
    bool is_silent = false;  // it has left a copy unclaimed, is leaving, or has a successor
    std::vector<Hold> holds{};

    uint64_t used_bytes() const {
        uint64_t sum = 0;
        for (const Hold& hold : holds)
            sum += hold.memory_bytes;
        return sum;
    }
    auto fields(this auto& self) {
        return std::tie(self.session, self.node, self.sequence, self.offer, self.has_lease,
                        self.is_silent, self.holds);
    }
};

struct Copy {
    uint64_t number = 0;  // from 1; that of its node or its tick, if there is one copy for each
    Phase phase = Phase::Waiting;
    Stop stop = Stop::No;
    uint64_t ticket = 0, session = 0;
    uint64_t node = 0;  // of its last start
    std::string host{};
    std::vector<uint64_t> ports{};
    int64_t since_ms = 0;  // its start, or else when it began to wait or ended
    int64_t due_ms = 0;    // the end of its pause, or of the time to claim it
    int64_t tick_ms = 0;
    uint64_t output_bytes = 0;
    uint64_t restarts = 0, quick_ends = 0;  // the second counts those in a row
    std::optional<uint64_t> exit_code{};    // of its last end, as is the reason
    std::string reason{};

    bool is_placed() const { return phase != Phase::Waiting && phase != Phase::Ended; }
    auto fields(this auto& self) {
        return std::tie(self.number, self.phase, self.stop, self.ticket, self.session, self.node,
                        self.host, self.ports, self.since_ms, self.due_ms, self.tick_ms,
                        self.output_bytes, self.restarts, self.quick_ends, self.exit_code,
                        self.reason);
    }
};

// Ticks in a row that did not start for one reason.
struct Miss {
    int64_t first_ms = 0, last_ms = 0;
    uint64_t count = 0;
    std::string reason{};

    auto fields(this auto& self) {
        return std::tie(self.first_ms, self.last_ms, self.count, self.reason);
    }
};

struct Cron {
    std::string when;
    Schedule schedule{};
    int64_t next_ms = 0;  // it only rises, so no tick comes twice
    uint64_t ticks = 0, missed = 0;
    std::vector<Miss> misses{};  // the latest

    auto fields(this auto& self) {
        return std::tie(self.when, self.schedule, self.next_ms, self.ticks, self.missed,
                        self.misses);
    }
};

// The numbers of its pieces begin at the serial, so that an old cursor fits a new program.
struct Log {
    uint64_t first = 0, next = 0, bytes = 0;
    bool is_followed = false;
    uint64_t seen = 0;
    int64_t full_since_ms = 0;

    auto fields(this auto& self) {
        return std::tie(self.first, self.next, self.bytes, self.is_followed, self.seen,
                        self.full_since_ms);
    }
};

struct Program {
    std::string name;
    uint64_t serial = 0;
    std::string token{}, user{};
    std::string command{};  // its beginning, for people
    Demand demand{};
    std::optional<Cron> cron{};
    std::vector<Copy> copies{};
    Log log{};
    int64_t created_ms = 0, ended_ms = 0;
    uint64_t end_number = 0;  // its key in Table::Ended, or 0 until it has ended
    int64_t due_ms = 0;       // its key in Table::Due, or 0
    bool is_in_waiting = false, was_placed = false, is_killed = false;
    std::string refusal{};  // why no node could ever run it

    bool has_ended() const { return end_number != 0; }
    auto fields(this auto& self) {
        return std::tie(self.name, self.serial, self.token, self.user, self.command, self.demand,
                        self.cron, self.copies, self.log, self.created_ms, self.ended_ms,
                        self.end_number, self.due_ms, self.is_in_waiting, self.was_placed,
                        self.is_killed, self.refusal);
    }
};

}  // namespace asterias::job
