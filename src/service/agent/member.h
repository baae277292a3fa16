// service/agent/member.h: the description of an agent that other agents store. Threading: values.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/ids.h"
#include "port/net.h"
#include "service/agent/limits.def"
#include "wire/json/writer.h"

namespace asterias::agent {

// Holds tags, which every member stores, or attributes, which only their own agent stores.
using Labels = std::map<std::string, std::string>;

// Applies changes: NAME=VALUE sets a label, and NAME= removes it. Errors: InvalidArgument, Limit.
Result<Labels> changed(Labels labels, std::span<const std::string> changes);
std::vector<std::string> words_of(const Labels& labels);
json::Object json_of(const Labels& labels);

struct Member {
    enum class State : uint8_t { Alive, Suspect, Dead, Left };

    NodeId id{};
    uint64_t life = 0;  // a random number that changes at each start
    std::string name{}, site{};
    port::Address address{};  // a numeric address, used for both UDP and TCP
    Labels tags{};
    std::vector<uint32_t> keys{};  // key fingerprints; the first key encrypts outgoing messages
    bool is_super_peer = false;
    State state = State::Alive;

    bool is_living() const { return state < State::Dead; }
};

// Derives the ID from the address, so two running agents never claim the same ID.
NodeId id_of(const port::Address& address);
std::string_view name_of(Member::State state);
json::Object json_of(const Member& member);

// Encodes the card that a member announces about itself, which has every field except `state`.
Bytes card_of(const Member& member);
// Decodes a card. Errors: Corrupt, or InvalidArgument and Limit, which name the invalid field.
Result<Member> member_of(const Bytes& card);

}  // namespace asterias::agent
