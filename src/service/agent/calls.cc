#include "service/agent/calls.h"

#include "base/ascii.h"
#include "wire/members.h"

namespace asterias::agent {
namespace {

constexpr size_t kOperationsKept = 4096, kFlyingMax = 64;
constexpr uint32_t kRepeatTicks = 2, kGiveUpTicks = 20;

struct CallMessage {
    bool is_answer = false;
    uint64_t number = 0, operation = 0;
    Bytes body;
    WIRE_FIELDS(is_answer, number, operation, body)
};

}  // namespace

Ledger::Entry& Ledger::at(uint64_t operation) {
    if (!entries_.contains(operation)) order_.push_back(operation);
    if (order_.size() > kOperationsKept) {
        entries_.erase(order_.front());
        order_.pop_front();
    }
    return entries_[operation];
}

void Ledger::arrived(uint64_t operation, uint32_t hops) {
    if (Entry& entry = at(operation); !entry.hops) entry.hops = hops;
}

Ledger::Entry Ledger::of(uint64_t operation) const {
    const auto found = entries_.find(operation);
    return found == entries_.end() ? Entry{} : found->second;
}

Calls::Calls(Host& host, Channel channel, Ledger& ledger, Serve serve)
    : host_(host), channel_(channel), ledger_(ledger), serve_(std::move(serve)) {
    host.attach(channel, *this);
}

void Calls::ask(NodeId to, uint64_t operation, const Bytes& question, Done done) {
    waiting_.push_back({to, operation, question, std::move(done)});
    launch();
}

void Calls::launch() {
    for (; !waiting_.empty() && flying_.size() < kFlyingMax; waiting_.pop_front()) {
        send(++last_number_, waiting_.front());
        flying_.emplace(last_number_, std::move(waiting_.front()));
    }
}

void Calls::send(uint64_t number, const AgentCall& call) {
    if (call.to != host_.self().id) ledger_.sent(call.operation);
    host_.send(call.to, channel_,
               members::encode(CallMessage{false, number, call.operation, call.question}).view());
}

void Calls::on_datagram(NodeId from, const Bytes& payload) {
    const auto message = members::decode<CallMessage>(payload);
    if (!message) return;
    const auto& [is_answer, number, operation, body] = *message;
    if (is_answer) {
        const auto call = flying_.find(number);
        if (call != flying_.end() && call->second.to == from) finish(number, body);
    } else if (const auto answer = serve_(from, operation, body)) {
        if (from != host_.self().id) ledger_.sent(operation);
        host_.send(from, channel_, members::encode(CallMessage{true, number, 0, *answer}).view());
    }
}

void Calls::tick() {
    std::vector<uint64_t> lost;
    for (auto& [number, call] : flying_) {
        if (++call.age >= kGiveUpTicks)
            lost.push_back(number);
        else if (call.age % kRepeatTicks == 0)
            send(number, call);
    }
    for (const uint64_t number : lost)
        finish(number, std::nullopt);
}

void Calls::finish(uint64_t number, const std::optional<Bytes>& answer) {
    flying_.extract(number).mapped().done(answer);
    launch();
}

Costs::Costs(Host& host, Ledger& ledger)
    : host_(host),
      calls_(host, Channel::Costs, ledger, [&ledger](NodeId, uint64_t, const Bytes& question) {
          return members::encode(ledger.of(wire::Reader(question).varint()));
      }) {
    host.add_command("cost", {1, 1, std::bind_front(&Costs::collect, this)});
}

void Costs::collect(const Words& arguments, Reply reply) {
    const auto operation = number_of(arguments[0]);
    if (!operation) return reply(std::unexpected(operation.error()));
    struct Sum {
        Reply reply;
        uint64_t members, ended = 0, silent = 0, reached = 0, messages = 0;
        uint32_t hops = 0;
    };
    const auto sum = std::make_shared<Sum>(std::move(reply), host_.living().size() + 1);
    const auto add = [sum](const std::optional<Bytes>& answer) {
        if (const auto entry = answer.and_then(members::decode<Ledger::Entry>)) {
            sum->reached += entry->hops.has_value();
            sum->messages += entry->messages;
            sum->hops = std::max(sum->hops, entry->hops.value_or(0));
        } else {
            ++sum->silent;
        }
        if (++sum->ended < sum->members) return;
        sum->reply(json::Object()
                       .add("messages", sum->messages)
                       .add("hops", sum->hops)
                       .add("reached", sum->reached)
                       .add("members", sum->members)
                       .add("silent", sum->silent)
                       .text());
    };
    const Bytes question = members::encode(*operation);
    calls_.ask(host_.self().id, 0, question, add);
    for (const NodeId member : host_.living())
        calls_.ask(member, 0, question, add);
}

Result<uint64_t> number_of(const std::string& text, uint64_t most) {
    if (const auto number = to_number(text); number && *number <= most) return *number;
    return fail(Errc::InvalidArgument,
                "'" + text.substr(0, 40) + "' is no number from 0 to " + std::to_string(most));
}

}  // namespace asterias::agent
