// service/node/identity/join.h: the question and the answer of whoever joins
// (docs/internals/formats/identity.md).
#pragma once

#include "core/trust/trust.h"
#include "service/node/identity/identity.h"

namespace asterias::node {

struct JoinRequest {
    uint64_t nonce = 0;
    port::Address peer_address, door_address;
    NodeId replace;  // the node whose place it takes, or 0 for a new node
    std::string zone{};
    trust::Applicant applicant{};
    std::string region{}, tags{};
    bool is_gateway = false;
};
struct Joined {
    NodeId node;
    Incarnation before;  // what the first start follows on; 0: the first life
    Founding founding;
    Bytes catalogue{};  // as Identity::catalogue
};

// HOST or HOST:PORT. Errors: InvalidArgument.
Result<port::Address> peer_address_of(std::string_view text, uint16_t usual_port);

// The same, of several that are separated by commas.
Result<std::vector<port::Address>> peer_addresses_of(std::string_view text, uint16_t usual_port);

// Errors of decoding: Corrupt.
Bytes encode(const JoinRequest& request);
Result<JoinRequest> decode_join(const Bytes& bytes);
Bytes encode(const Joined& joined);
Result<Joined> decode_joined(const Bytes& bytes);

}  // namespace asterias::node
