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

    WIRE_FIELDS(last_number, made_ms, members, unfinished, ended, waiting, dues, ended_from,
                due_from_ms, armed_ms, missed_ticks)
};

// The room that a copy takes.
struct Hold {
    std::string name;
    uint64_t memory_bytes = 0, ticket = 0;

    WIRE_FIELDS(name, memory_bytes, ticket)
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
    WIRE_FIELDS(session, node, sequence, offer, has_lease, is_silent, holds)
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
    WIRE_FIELDS(number, phase, stop, ticket, session, node, host, ports, since_ms, due_ms, tick_ms,
                output_bytes, restarts, quick_ends, exit_code, reason)
};

// Ticks in a row that did not start for one reason.
struct Miss {
    int64_t first_ms = 0, last_ms = 0;
    uint64_t count = 0;
    std::string reason{};

    WIRE_FIELDS(first_ms, last_ms, count, reason)
};

struct Cron {
    std::string when;
    Schedule schedule{};
    int64_t next_ms = 0;  // it only rises, so no tick comes twice
    uint64_t ticks = 0, missed = 0;
    std::vector<Miss> misses{};  // the latest

    WIRE_FIELDS(when, schedule, next_ms, ticks, missed, misses)
};

// The numbers of its pieces begin at the serial, so that an old cursor fits a new program.
struct Log {
    uint64_t first = 0, next = 0, bytes = 0;
    bool is_followed = false;
    uint64_t seen = 0;
    int64_t full_since_ms = 0;

    WIRE_FIELDS(first, next, bytes, is_followed, seen, full_since_ms)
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
    WIRE_FIELDS(name, serial, token, user, command, demand, cron, copies, log, created_ms, ended_ms,
                end_number, due_ms, is_in_waiting, was_placed, is_killed, refusal)
};

}  // namespace asterias::job
