// The input is the two messages of a client, with a line break between them. A final message is
// accepted only if it repeats the server's nonce, and the text that is signed has both nonces.
#include "base/check.h"
#include "proto/kafka/bearer.h"
#include "proto/kafka/scram.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    if (const auto login = kafka::read_bearer_login(input))
        CHECK(!login->token.contains('\1'), "the token of OAUTHBEARER ends before the extensions");
    const std::string_view first = input.substr(0, input.find('\n'));
    auto dialogue = kafka::ScramDialogue::begin(first);
    if (!dialogue) return 0;
    CHECK(!dialogue->user().empty(), "a login names its user");
    const std::string challenge = dialogue->challenge("NONCE", "salt", 4096);
    const std::string_view last = input.substr(first.size() + (first.size() < size));
    const auto claim = dialogue->read_claim(last);
    if (!claim) return 0;
    CHECK(last.contains("NONCE,"), "a replayed message is refused");
    CHECK(claim->signed_text.contains("," + challenge + ",c="), "the challenge is signed");
    return 0;
}
