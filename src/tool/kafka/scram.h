// tool/kafka/scram.h: the client's side of a login with SCRAM (RFC 5802), without channel binding.
// Like Kafka, it applies no SASLprep. Threading: a value.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace asterias::app::from_kafka {

struct ScramClient {
    std::string mechanism;  // SCRAM-SHA-256 or SCRAM-SHA-512
    std::string user, password;
    std::string nonce{};  // new for each login

    std::string first_message() const;

    struct Answer {
        std::string message;
        std::string acceptance;  // the last message of a server that knows the password
    };
    // Errors: Conflict.
    Result<Answer> answer(std::string_view challenge) const;
};

}  // namespace asterias::app::from_kafka
