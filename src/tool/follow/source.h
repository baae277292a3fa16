// tool/follow/source.h: the Redis that is copied, as any client sees it.
// Errors: kSourceLost; Conflict if Redis refuses. Threading: one thread.
#pragma once

#include <functional>

#include "client/access.h"

namespace asterias::app::follow {

// Redis cannot be reached for the moment. No error of the cluster has this code.
inline constexpr Errc kSourceLost = Errc::NotFound;
// Redis sends something every ten seconds, unless it is configured otherwise.
inline constexpr Duration kSourceSilenceMost = seconds(60);

// True once the user wants the import to end. Work that gives way to it fails with Cancelled.
using StopAsked = std::function<bool()>;

// redis://[USER[:PASSWORD]@]HOST[:PORT], or rediss:// for TLS.
struct RedisUrl {
    port::Address address;
    std::string user, password;
    bool tls = false;

    // Errors: InvalidArgument, whose text does not repeat the password.
    static Result<RedisUrl> parse(std::string_view text);
};

class Source {
public:
    using Command = RespClient::Command;

    // Does not connect. Errors: InvalidArgument.
    static Result<Source> make(std::string_view url, AccessOptions options, const Caller& caller);
    std::string name() const { return address_.describe(); }
    const port::Address& address() const { return address_; }
    bool has_tls() const { return access_.tls != nullptr; }
    // Returns another node of the same Redis, with the same login.
    Source at(port::Address address) const;

    // Finds out whether the server is a node of a Redis Cluster. Fails for a Sentinel.
    Result<> learn_mode();
    bool is_of_cluster() const { return is_of_cluster_; }

    // For commands that may be sent twice. The replies may be errors.
    Result<std::vector<resp::Value>> ask_all(const std::vector<Command>& commands);
    // An error reply is a failure.
    Result<resp::Value> demand(const Command& command);
    // The offset of its newest write, or nothing if Redis does not tell it.
    Result<std::optional<uint64_t>> offset();
    struct Count {
        uint64_t keys = 0;     // in all databases, with expired keys that are not deleted yet
        uint64_t lasting = 0;  // the keys without a TTL
        bool operator==(const Count&) const = default;
    };
    // Returns nothing if the server reports no exact numbers to this user.
    Result<std::optional<Count>> count();
    // As Link::Cluster::id if it is a node of Asterias.
    Result<std::string> cluster_id();

    // For a connection of the caller's own.
    Result<Socket> connect() const;
    std::optional<Command> login() const;

    std::unexpected<Error> lost(const std::string& why) const;
    // The error for an error reply.
    std::unexpected<Error> refused(std::string_view reply) const;

private:
    Source(port::Address address, Access access)
        : address_(std::move(address)), access_(std::move(access)) {}
    Result<> enter();

    port::Address address_;
    Access access_;
    bool is_of_cluster_ = false;
    std::optional<RespClient> client_;
};

}  // namespace asterias::app::follow
