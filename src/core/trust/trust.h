// core/trust/trust.h: the section Trust of the catalogue (docs/internals/adr/0034-pinned-keys.md).
//
//   Open ─▶ Mixed ─▶ Closed          `init --secure` begins at Closed
//
// 1. A node is who holds the key that is pinned for its number. A signature of the authority admits
//    no node, because a removed node keeps the key of the authority.
// 2. A key counts only while its node is in the address book.
// 3. From Mixed on, a key is pinned only for a token, and in the change that gives the node its
//    place. That change deletes the token.
// Threading: values.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/time.h"
#include "core/catalogue/catalogue.h"
#include "core/trust/limits.def"

namespace asterias::trust {

enum class Stage : uint8_t {
    Open = 0,    // there is no section
    Mixed = 1,   // nodes dial with TLS, and all ports still take plain connections
    Closed = 2,  // only TLS, and only members
};
std::string_view word_of(Stage stage);

struct Token {
    std::string id;  // the public half; the holder of the token signs with the other one
    WallTime expires;
    bool operator==(const Token&) const = default;
};

struct Trust {
    Stage stage = Stage::Open;
    std::string authority{};  // PEM: its certificate, and those up to the root
    std::map<NodeId, std::string> keys{};
    std::vector<Token> tokens{};
    bool operator==(const Trust&) const = default;

    bool is_key_of(NodeId node, std::string_view key) const;
    bool is_member(std::string_view key) const;
};

// What a machine shows when it asks to join. All of it is empty without a token.
struct Applicant {
    std::string key;        // of the machine
    std::string token;      // Token::id
    std::string signature;  // of `key`, by the token
};

// Empty for Stage::Open.
Bytes encode(const Trust& trust);
// Errors: Corrupt.
Result<Trust> decode_trust(const Bytes& bytes);

// A section that cannot be read admits no node.
Trust trust_in(const Bytes& section);
// The same, without the keys of nodes that are gone.
Trust trust_of(const catalogue::Catalogue& catalogue);
// Errors: as catalogue::with_section().
Result<catalogue::Catalogue> with_trust(const catalogue::Catalogue& catalogue, const Trust& trust);

// Also deletes the tokens that have expired. Errors: Conflict (Stage::Open, or kTokensMax).
Result<Trust> with_token(Trust trust, Token token, WallTime now);
// Deletes the token. Errors: Conflict (it is not open, or has expired).
Result<Trust> spend(Trust trust, std::string_view token, WallTime now);
// Pins the key of the applicant for `node`, unless it is pinned already or the cluster is open.
// Requires: the signature was checked. Errors: as spend().
Result<catalogue::Catalogue> enrolled(const catalogue::Catalogue& catalogue, NodeId node,
                                      const Applicant& applicant, WallTime now);

inline constexpr const char* kNeedsToken =
    "this cluster admits a machine only with a token. Run asterias secure token, and start this "
    "node with --join-token TOKEN";

}  // namespace asterias::trust
