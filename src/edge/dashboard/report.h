// edge/dashboard/report.h: what one node reports of itself: its /status and its counters. Pure.
#pragma once

#include <array>
#include <map>
#include <set>
#include <string>

#include "base/bytes.h"
#include "base/metrics.h"
#include "base/result.h"

namespace asterias::dashboard {

using Buckets = std::array<uint64_t, Histogram::kBuckets>;

// Counted since the start of the node, so that several samplers do not disturb each other.
struct Counts {
    uint64_t clock_ms = 0;  // monotonic
    uint64_t errors = 0;
    uint64_t gap_ms = 0;      // of the last second only
    uint64_t generation = 0;  // of the catalogue
    Buckets latency{}, sync{};
    std::map<std::string, uint64_t> commands;  // for each keyspace of the catalogue
};

struct Member {
    std::string peer, redis, state, zone;
    bool connected = true;
};

struct Copy {
    uint64_t leader = 0, term = 0, wanted = 0, up = 0, commit = 0;
    uint64_t lag_entries = 0;  // of the slowest follower; only the leader knows it
    std::set<uint64_t> nodes;
    bool damaged = false;
    std::string mode = "cp";  // in the mode ap there is no leader and no term
    uint64_t unsynced_writes = 0, lag_percent = 0;
};

struct Report {
    uint64_t node = 0, incarnation = 0;
    std::string http;
    std::map<uint64_t, Member> members;
    std::map<std::string, Copy> copies;  // on this node, by keyspace
    Counts counts;
};
using Reports = std::map<uint64_t, Report>;  // by node

std::string encode_report(std::string_view status, std::string_view http, const Counts& counts);
// A field that is missing is zero or empty. Errors: it is no JSON, or names no node.
Result<Report> decode_report(const Bytes& text);

}  // namespace asterias::dashboard
