// service/cluster/calls.h: the calls between nodes (docs/internals/formats/rpc.md). Released nodes
// send them, so a call keeps its name and its payloads. Threading: shard 0.
#pragma once

#include <functional>
#include <map>
#include <string_view>

#include "port/scope.h"
#include "service/rpc/call.h"

namespace asterias::node {

inline constexpr std::string_view kJoin = "join";
inline constexpr std::string_view kSeen = "seen";
inline constexpr std::string_view kPlace = "place";
inline constexpr std::string_view kWhy = "why";
inline constexpr std::string_view kSample = "sample";
inline constexpr std::string_view kReplica = "replica";
inline constexpr std::string_view kCursor = "cursor";
inline constexpr std::string_view kHttp = "http";
inline constexpr std::string_view kUsers = "users";
inline constexpr std::string_view kSlice = "slice";
inline constexpr std::string_view kCatalogue = "catalogue";
inline constexpr std::string_view kScrub = "scrub";
inline constexpr std::string_view kRenew = "renew";
inline constexpr std::string_view kClock = "clock";
inline constexpr std::string_view kLevel = "level";
inline constexpr std::string_view kReport = "report";
inline constexpr std::string_view kHoldings = "holdings";
inline constexpr std::string_view kLocate = "locate";
inline constexpr std::string_view kGroups = "groups";
inline constexpr std::string_view kShares = "shares";
inline constexpr std::string_view kUsage = "usage";
inline constexpr std::string_view kModes = "modes";
inline constexpr std::string_view kKafka = "kafka";
inline constexpr std::string_view kTrust = "trust";
inline constexpr std::string_view kAuthority = "authority";

// A stranger may only join, and only a proven member gets the key of the authority. Errors:
// Conflict.
Result<void> check_standing(const rpc::CallBody& call);

class CallTable {
public:
    using Handler = std::function<port::Task<Result<Bytes>>(Bytes payload)>;
    using Answer = std::function<void(Result<Bytes>)>;

    // `scope` is closed before the table is destroyed.
    explicit CallTable(port::Scope& scope) : scope_(scope) {}

    // Requires: `name` is new, and lives for ever.
    void add(std::string_view name, Handler handler);
    // Calls `answer` once. Errors: Unsupported (no such call), Unavailable (too many are running).
    void dispatch(rpc::CallBody call, Answer answer);

private:
    port::Task<> run(rpc::CallBody call, Answer answer);

    port::Scope& scope_;
    std::map<std::string_view, Handler> handlers_;
    size_t running_ = 0;
};

// For a handler that does not wait.
port::Task<Result<Bytes>> answer_at_once(Result<Bytes> answer);

}  // namespace asterias::node
