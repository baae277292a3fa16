// service/cluster/calls.h: the calls between nodes (docs/internals/formats/rpc.md). Released
// versions send these calls, so their names and payloads must not change. Threading: shard 0.
#pragma once

#include <functional>
#include <map>
#include <string_view>

#include "port/scope.h"
#include "service/cluster/limits.def"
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
inline constexpr std::string_view kUserPages = "user-pages";
inline constexpr std::string_view kMasterKey = "master-key";
inline constexpr std::string_view kSlice = "slice";
inline constexpr std::string_view kCatalogue = "catalogue";
inline constexpr std::string_view kScrub = "scrub";
inline constexpr std::string_view kRenew = "renew";
inline constexpr std::string_view kClock = "clock";
inline constexpr std::string_view kLevel = "level";
inline constexpr std::string_view kReport = "report";
inline constexpr std::string_view kHoldings = "holdings";
inline constexpr std::string_view kStatement = "statement";
inline constexpr std::string_view kLocate = "locate";
inline constexpr std::string_view kGroups = "groups";
inline constexpr std::string_view kShares = "shares";
inline constexpr std::string_view kUsage = "usage";
inline constexpr std::string_view kModes = "modes";
inline constexpr std::string_view kFollows = "follows";
inline constexpr std::string_view kKafka = "kafka";
inline constexpr std::string_view kTrust = "trust";
inline constexpr std::string_view kAuthority = "authority";
inline constexpr std::string_view kStoreTicket = "store-ticket";
inline constexpr std::string_view kStoreCheck = "store-check";
inline constexpr std::string_view kClients = "clients";

// Checks that the caller may make this call. A non-member may only join, and only an authenticated
// member may fetch the CA key. Errors: Conflict.
Result<void> check_standing(const rpc::CallBody& call);

class CallTable {
public:
    using Handler = std::function<port::Task<Result<Bytes>>(Bytes payload)>;
    using Answer = std::function<void(Result<Bytes>)>;

    // Close `scope` before destroying the table.
    explicit CallTable(port::Scope& scope, size_t running_max = kCallsMax)
        : scope_(scope), running_max_(running_max) {}

    // Requires: `name` is not registered yet, and has static lifetime.
    void add(std::string_view name, Handler handler);
    // Calls `answer` once. Errors: Unsupported (no such call), Unavailable (too many are running).
    void dispatch(rpc::CallBody call, Answer answer);

private:
    port::Task<> run(rpc::CallBody call, Answer answer);

    port::Scope& scope_;
    const size_t running_max_;
    std::map<std::string_view, Handler> handlers_;
    size_t running_ = 0;
};

// Wraps a ready result in a task, for a handler that does not suspend.
port::Task<Result<Bytes>> answer_at_once(Result<Bytes> answer);

}  // namespace asterias::node
