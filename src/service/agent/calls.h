// service/agent/calls.h: questions and answers in datagrams, and what operations have cost.
// Threading: one shard.
#pragma once

#include <deque>

#include "service/agent/part.h"
#include "wire/members.h"

namespace asterias::agent {

// What this agent has done for the latest events, searches and totals, by their random numbers.
class Ledger {
public:
    struct Entry {
        uint64_t messages = 0;
        std::optional<uint32_t> hops;  // after which the operation has first arrived here
        WIRE_FIELDS(messages, hops)
    };

    void sent(uint64_t operation) { ++at(operation).messages; }
    void arrived(uint64_t operation, uint32_t hops);
    Entry of(uint64_t operation) const;

private:
    Entry& at(uint64_t operation);

    std::map<uint64_t, Entry> entries_;
    std::deque<uint64_t> order_;
};

// A question is repeated until it is answered, so it may be served more than once.
class Calls final : public Part {
public:
    using Serve =
        std::function<std::optional<Bytes>(NodeId from, uint64_t operation, const Bytes&)>;
    // Nothing if the member has not answered in two seconds.
    using Done = std::function<void(const std::optional<Bytes>&)>;

    // The references outlive this.
    Calls(Host& host, Channel channel, Ledger& ledger, Serve serve);
    // `done` is called later, unless the agent closes first.
    void ask(NodeId to, uint64_t operation, const Bytes& question, Done done);
    size_t open() const { return flying_.size() + waiting_.size(); }

private:
    struct AgentCall {
        NodeId to;
        uint64_t operation;
        Bytes question;
        Done done;
        uint32_t age = 0;
    };
    void on_datagram(NodeId from, const Bytes& payload) override;
    void tick() override;
    void launch();
    void send(uint64_t number, const AgentCall& call);
    void finish(uint64_t number, const std::optional<Bytes>& answer);

    Host& host_;
    const Channel channel_;
    Ledger& ledger_;
    const Serve serve_;
    uint64_t last_number_ = 0;
    std::map<uint64_t, AgentCall> flying_;
    std::deque<AgentCall> waiting_;
};

// The command `cost OPERATION` adds up the ledgers of all members.
class Costs {
public:
    Costs(Host& host, Ledger& ledger);

private:
    void collect(const Words& arguments, Reply reply);

    Host& host_;
    Calls calls_;
};

// An argument of a command. Errors: InvalidArgument.
Result<uint64_t> number_of(const std::string& text, uint64_t most = UINT64_MAX);

}  // namespace asterias::agent
