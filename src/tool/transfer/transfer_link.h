// tool/transfer/transfer_link.h: the connection of an import or export to a cluster. It sends a
// command again, to the next node, if a connection is lost or the cluster cannot answer for the
// moment.
//
// Errors: Unavailable or Timeout if nothing has succeeded for --timeout; Conflict if the cluster
// refuses. Threading: one thread.
#pragma once

#include "tool/transfer/transfer.h"

namespace asterias::app {

class Link {
public:
    using Command = RespClient::Command;
    struct Cluster {
        std::string id;
        uint64_t databases = 0, key_bytes_max = 0, value_bytes_max = 0;
        int64_t opened_ms = 0;                 // its time when the link was opened
        std::vector<std::string> keyspaces{};  // their names without `default`, ascending
    };

    // Error: the exit code; the reason is printed already.
    static std::expected<Link, int> open(const TransferOptions& options, const Caller& caller);
    const Cluster& cluster() const { return cluster_; }
    int64_t now_ms() const;  // by the clock of the cluster
    const RedisDoors& doors() const { return doors_; }
    const port::Address& address() const { return doors_.present(); }
    // A link for another thread, which tries each command once, and prints nothing.
    Link impatient_twin() const { return {doors_, std::nullopt, caller_, 0}; }
    // For the commands that follow.
    void select(uint64_t database) { database_ = database; }

    // For commands that may be repeated, in any order. They come in groups of `width`, such as a
    // transaction. Returns the last reply of each group, which may be an error that will stay.
    // In place of EXECABORT it returns the error that has caused it.
    Result<std::vector<resp::Value>> ask_all(std::vector<Command> commands, size_t width = 1);
    Result<resp::Value> ask(Command command);
    // As ask(), but an error reply is Conflict.
    Result<resp::Value> demand(Command command);
    // As demand(), for a write that must take effect exactly once.
    Result<resp::Value> demand_once(Command command);
    // It grows whenever the state of the connection, such as WATCH, is lost.
    uint64_t connections_lost() const { return connections_lost_; }

private:
    Link(RedisDoors doors, std::optional<RespClient> client, const Caller& caller,
         double timeout_s);
    Result<> learn();
    Result<std::vector<resp::Value>> send(const std::vector<Command>& commands);

    RedisDoors doors_;
    std::optional<RespClient> client_;
    const Caller caller_;
    const std::chrono::duration<double> timeout_;
    Cluster cluster_;
    std::chrono::steady_clock::time_point opened_;
    uint64_t database_ = 0, selected_ = 0, connections_lost_ = 0;
    std::string client_id_;
    uint64_t sequence_ = 0;
};

// Conflict, with the text of an error reply.
std::unexpected<Error> refusal(const resp::Value& reply);

}  // namespace asterias::app
