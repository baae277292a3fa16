// proto/kafka/scram.h: the server's side of the four messages of a login with SCRAM (RFC 5802),
// without channel binding. The caller draws the nonce and checks the proof. Threading: a value.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace asterias::kafka {

class ScramDialogue {
public:
    // Reads the client's first message. Errors: InvalidArgument, Unsupported.
    static Result<ScramDialogue> begin(std::string_view message);

    const std::string& user() const { return user_; }
    // Returns the server's first message. Requires: `nonce` is printable and has no comma.
    std::string challenge(std::string_view nonce, std::string_view salt, uint32_t iterations);

    struct Claim {
        std::string signed_text;  // the AuthMessage of the RFC
        std::string proof;
    };
    // Reads the client's final message. Requires: challenge() was called. Errors: InvalidArgument.
    Result<Claim> read_claim(std::string_view message) const;
    // Returns the server's final message.
    static std::string acceptance(std::string_view signature);

private:
    std::string header_, user_, client_nonce_, whole_nonce_;
    std::string said_;  // the messages so far, without the header
};

}  // namespace asterias::kafka
