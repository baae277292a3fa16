// edge/application/holdings.h: the data of an application: its measurement for quotas, its
// deletion, and what its buckets hinder.
#pragma once

#include <string>
#include <vector>

#include "core/users/owners/parts.h"
#include "edge/shared/commands/span.h"
#include "edge/topic/topics.h"
#include "port/task.h"
#include "proto/resp/request.h"

namespace asterias::edge_application {

using Words = std::vector<std::string>;

// Runs commands with all rights, one after the other, for a coroutine.
// Errors: NotFound; Unavailable, if the same command may succeed later; Conflict for every other
// error reply; Timeout, if `deadline` has passed before the command began.
// Threading: the shard of the gateway, which may be destroyed while a command runs.
class AdminRunner {
public:
    // The audit log and the slow log show `user_name`.
    AdminRunner(edge::Gateway& gateway, std::string user_name);

    port::Task<Result<kv::Reply>> run(resp::Request command, uint16_t database = 0);
    // Sends a call of facet/file, which no policy of a bucket can deny. The reply may be a refusal.
    port::Task<Result<kv::Reply>> ask_files(kv::Command call);
    // Whether the keyspace does not exist, so that a command would create it.
    bool lacks(kv::Facet facet) const;
    // Sends an internal call of another facet. The reply is nil if its keyspace does not exist.
    port::Task<Result<kv::Reply>> ask_facet(kv::Command call);
    // Like ask_facet(), but creates the keyspace.
    port::Task<Result<kv::Reply>> write_facet(kv::Command call);
    // Sends the calls side by side, and returns the first error.
    port::Task<Result<void>> write_all(std::vector<kv::Command> calls);
    // Returns null if there is no such topic.
    port::Task<Result<edge::TopicPtr>> find_topic(std::string name);
    // Creates the topic, or gives it the partitions, settings, source and owner of `wanted`.
    port::Task<Result<void>> store_topic(topic::Topic wanted, bool is_new, std::string cursor);

    struct Size {
        uint64_t keys = 0, bytes = 0;  // `keys` counts things of any kind
        uint64_t messages = 0;         // in queues
    };
    // Adds up the keys of an application's databases in all keyspaces.
    port::Task<Result<Size>> size_of(users::Application application);

    Instant deadline = Instant::max();
    std::string closure;  // a deletion spares the topics that this restore has closed
    std::function<port::Task<Result<void>>(std::string user)> forget_replies;

private:
    Result<edge::Gateway*> gateway() const;
    template <typename T>
    port::Task<Result<T>> ask_topics(std::function<void(edge::Topics&, edge::Topics::Done<T>)> ask);
    port::Task<Result<execute::Outcome>> execute(kv::Command command);
    port::Task<Result<edge::SpanProgress>> count(uint16_t database, int64_t question);

    port::Shard& shard_;
    const edge::Weak<edge::Gateway> gateway_;
    const std::string user_name_;
};

// The data of an application, which is its databases and its claims.
// Errors: those of AdminRunner.
// Threading: one shard. `admin_runner` outlives each task.
struct Owner {
    std::string name;
    users::Application application{};

    std::vector<users::Claim> claims() const { return users::claims_of(name, application); }
};

// The sizes are those of one replica, before compression.
struct Holdings {
    std::array<AdminRunner::Size, users::kParts.size()> sizes{};

    const AdminRunner::Size& of(users::Part::Id id) const { return sizes[std::to_underlying(id)]; }
    uint64_t bytes() const;  // that count towards the quota
};

// Measures the parts whose tally is at least `least`.
port::Task<Result<Holdings>> measure(AdminRunner& admin_runner, Owner owner,
                                     users::Part::Tally least);
// Returns the noun of something that has a name of the claim, or an empty text if there is nothing.
port::Task<Result<std::string_view>> find_use(AdminRunner& admin_runner, users::Claim claim);
// Requires: the claim is one of topics.
port::Task<Result<Words>> consumer_groups_of(AdminRunner& admin_runner, users::Claim claim);
// Errors: also Conflict, if a restore of the application has begun and not finished.
port::Task<Result<void>> expect_whole(AdminRunner& admin_runner, Owner owner);
// Creates the virtual hosts and the buckets, unless they exist.
port::Task<Result<void>> provide(AdminRunner& admin_runner, Owner owner);
// After an error, another call continues the work. Requires: the application writes no more.
port::Task<Result<void>> erase(AdminRunner& admin_runner, Owner owner);
// Like erase(), for the parts that a restore clears.
port::Task<Result<void>> clear_for_restore(AdminRunner& admin_runner, Owner owner);
// Writes an encoded SmallData, and may be repeated. Errors: also InvalidArgument.
port::Task<Result<void>> load_for_restore(AdminRunner& admin_runner, Owner owner, Bytes part);

// What the buckets have that hinders the deletion or the creation of an application. Errors: those
// of AdminRunner. Threading: one shard. `admin_runner` outlives each task.

// Returns a sentence for each of the first versions that a legal hold or a retention keeps.
port::Task<Result<Words>> locked_files(AdminRunner& admin_runner, std::string bucket, WallTime now);

// Names the policies and the ACLs of buckets that admit this user.
port::Task<Result<Words>> grants_to(AdminRunner& admin_runner, std::string user);

struct OtherBuckets {
    uint64_t count = 0;
    // The policies and ACLs that admit the application's user, and the rules that send events to
    // its queues and topics.
    Words grants{};
};
port::Task<Result<OtherBuckets>> other_buckets(AdminRunner& admin_runner, Owner owner);

}  // namespace asterias::edge_application
