// service/agent/member.h: an agent as the others know it. Threading: values.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/ids.h"
#include "port/net.h"
#include "service/agent/limits.def"
#include "wire/json/writer.h"

namespace asterias::agent {

// Tags, which every member stores, or attributes, which stay with their agent.
using Labels = std::map<std::string, std::string>;

// Applies NAME=VALUE, and NAME= to remove one. Errors: InvalidArgument, Limit.
Result<Labels> changed(Labels labels, std::span<const std::string> changes);
std::vector<std::string> words_of(const Labels& labels);
json::Object json_of(const Labels& labels);

struct Member {
    enum class State : uint8_t { Alive, Suspect, Dead, Left };

    NodeId id{};
    uint64_t life = 0;  // drawn at each start
    std::string name{}, site{};
    port::Address address{};  // numeric; for UDP and TCP
    Labels tags{};
    std::vector<uint32_t> keys{};  // fingerprints; it seals with the first
    bool is_super_peer = false;
    State state = State::Alive;

    bool is_living() const { return state < State::Dead; }
};

// The address is the identity, so two running agents never claim the same one.
NodeId id_of(const port::Address& address);
std::string_view name_of(Member::State state);
json::Object json_of(const Member& member);

// What a member says about itself: all but its state.
Bytes card_of(const Member& member);
// Errors: Corrupt, or InvalidArgument and Limit with the field that is wrong.
Result<Member> member_of(const Bytes& card);

}  // namespace asterias::agent
