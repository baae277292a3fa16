// facet/job/work.h: what a node and the store of programs say to each other.
// 1. Each start of a node is a session, which has one exchange under way at a time. An exchange
//    reports every copy that the node holds, and its reply lists every copy that it should hold.
//    So a lost exchange or reply needs no repair.
// 2. Each start of a copy has a ticket. Only the session that has claimed it may run it, once.
// 3. An answered exchange renews the lease of the session. The node ends its copies before that
//    lease has run out, and the store starts them elsewhere only afterwards.
// Threading: values.
#pragma once

#include "core/store/calls.h"

namespace asterias::job {

enum class Call : int16_t {
#define ROWS_OF "facet/job/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

inline constexpr size_t kPieceBytesMost = 64 * size_t{1024};
inline constexpr size_t kReasonBytesMost = 400;

// The room of a node.
struct Offer {
    bool runs_programs = false;
    bool is_drained = false;
    uint64_t memory_bytes = 0, copies = 0;
    std::vector<std::string> paths{};  // below which programs may read
    std::string host{};
    int64_t lease_ms = 0;

    bool operator==(const Offer&) const = default;
    WIRE_FIELDS(runs_programs, is_drained, memory_bytes, copies, paths, host, lease_ms)
};

enum class Phase : uint8_t {
    Waiting,   // for room, or for the pause before its next start
    Assigned,  // to a session that does not know it yet
    Claimed,   // the session may have started it
    Running,
    Listening,
    Ended,
};

enum class Stop : uint8_t { No, Gracefully, AtOnce };

struct Piece {
    bool is_error = false;
    Bytes bytes{};
    uint64_t copy = 0;  // only in the log

    WIRE_FIELDS(is_error, bytes, copy)
};

struct Report {
    uint64_t ticket = 0;
    Phase phase = Phase::Claimed;  // Ended only together with the last output
    std::vector<uint64_t> ports{};
    uint64_t offset = 0;  // the bytes of output before these
    std::vector<Piece> output{};
    std::optional<uint64_t> exit_code{};
    std::string reason{};

    WIRE_FIELDS(ticket, phase, ports, offset, output, exit_code, reason)
};

struct Exchange {
    uint64_t node = 0, session = 0;
    uint64_t sequence = 0;  // rises, so that one that comes late is ignored
    Offer offer{};
    std::vector<uint64_t> members{};  // the nodes of the cluster
    std::vector<Report> reports{};
    bool is_leaving = false;  // it takes no more copies, and its lease ends with its last one

    WIRE_FIELDS(node, session, sequence, offer, members, reports, is_leaving)
};

struct Order {
    uint64_t ticket = 0;
    Stop stop = Stop::No;
    uint64_t output_bytes = 0;  // that the store has taken
    // The rest is only set for a copy that the exchange has not reported.
    std::string name{};
    uint64_t copy = 0;
    int64_t tick_ms = 0;  // of a cron entry
    Bytes spec{};         // the members of a Spec

    WIRE_FIELDS(ticket, stop, output_bytes, name, copy, tick_ms, spec)
};

// The reply to an exchange.
struct Orders {
    std::vector<Order> orders{};
    bool has_more = false;
    uint64_t missed_ticks = 0;  // of all cron entries that there ever were

    WIRE_FIELDS(orders, has_more, missed_ticks)
};

// It rings when the node has new orders.
inline std::string bell_of_node(uint64_t node) { return "n" + std::to_string(node); }

kv::Command command_of(const Exchange& exchange);

}  // namespace asterias::job
