// core/peer/peer.h: what the cores of protocols between members have in common.
//
// Contract. The driver of such a core:
//   1. calls receive(from, message) for each message of a member, and tick() at a steady rate. A
//      core counts its timeouts in ticks;
//   2. stores durable(), if the core has it, before it acts on any output of a call, and passes
//      the stored value to the constructor after a restart;
//   3. sends take_messages() after each call. Unless a core says otherwise, its messages may be
//      lost, duplicated and reordered, but not forged.
// Threading: none; one owner.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/prng.h"
#include "core/dynamo/ring.h"
#include "wire/members.h"

namespace asterias::peer {

using Value = std::string;
using Members = std::vector<NodeId>;
// Returns a random other member, for example from gossip::Cyclon.
using Sampler = std::function<NodeId()>;

using quorum::position_of;

inline bool contains(const Members& members, NodeId wanted) {
    for (const NodeId member : members)
        if (member == wanted) return true;
    return false;
}

inline size_t majority_of(const Members& members) { return members.size() / 2 + 1; }

// `Variant` lists the messages of a protocol. Each has a kName, for counters and traces.
template <typename Variant>
class Sender {
public:
    using Message = Variant;
    struct Envelope {
        NodeId to;
        Message message;
    };

    NodeId self() const { return self_; }
    [[nodiscard]] std::vector<Envelope> take_messages() { return std::exchange(outbox_, {}); }

protected:
    explicit Sender(NodeId self) : self_(self) {}

    void send(NodeId to, Message message) { outbox_.push_back({to, std::move(message)}); }
    void send_to_others(const Members& members, const Message& message, NodeId except = {}) {
        for (const NodeId member : members)
            if (member != self_ && member != except) send(member, message);
    }

private:
    NodeId self_;
    std::vector<Envelope> outbox_;
};

// Expires after a random number of ticks, so that members rarely campaign at the same time.
class ElectionTimer {
public:
    explicit ElectionTimer(Prng prng) : prng_(prng) { reset(); }

    void reset() { ticks_left_ = prng_.between(kTicksMin, kTicksMax); }
    // True if it has expired; it then starts again.
    bool tick() {
        if (--ticks_left_ > 0) return false;
        reset();
        return true;
    }

private:
    static constexpr uint64_t kTicksMin = 6, kTicksMax = 10;
    Prng prng_;
    uint64_t ticks_left_ = 0;
};

// The bytes of a protocol's messages: the place of the message in its variant, then its fields as
// wire/members.h writes them. So a variant grows only at its end.
template <typename Message>
Bytes encode(const Message& message) {
    wire::Writer out;
    out.u8(static_cast<uint8_t>(message.index()));
    std::visit([&out](const auto& body) { members::write_member(out, body); }, message);
    return out.take();
}

// Nothing for an unknown or incomplete message.
template <typename Message, size_t Place = 0>
std::optional<Message> decode(const Bytes& bytes) {
    if constexpr (Place == std::variant_size_v<Message>) {
        return std::nullopt;
    } else {
        if (bytes.empty() || bytes[0] != Place) return decode<Message, Place + 1>(bytes);
        return members::decode<std::variant_alternative_t<Place, Message>>(bytes.suffix(1));
    }
}

}  // namespace asterias::peer
