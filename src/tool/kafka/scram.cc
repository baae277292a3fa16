#include "tool/kafka/scram.h"

#include <algorithm>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/ascii.h"
#include "base/check.h"
#include "wire/json/json.h"

namespace asterias::app::from_kafka {
namespace {

constexpr std::string_view kNoBinding = "n,,";
// Kafka demands the first number, and librdkafka computes no more than the second.
constexpr int kIterationsLeast = 4096, kIterationsMost = 1'000'000;

const uint8_t* octets(std::string_view text) {
    return reinterpret_cast<const uint8_t*>(text.data());
}
uint8_t* room_in(std::string& text) { return reinterpret_cast<uint8_t*>(text.data()); }

std::string hmac_of(const EVP_MD* hash, const std::string& key, std::string_view text) {
    std::string code(key.size(), '\0');  // each key here is a digest, too
    CHECK(HMAC(hash, key.data(), static_cast<int>(key.size()), octets(text), text.size(),
               room_in(code), nullptr),
          "OpenSSL has SHA-2");
    return code;
}

// Removes the next attribute. Returns its value, or an empty text if it has another name.
std::string_view take_attribute(std::string_view& message, std::string_view name) {
    std::string_view attribute = message.substr(0, message.find(','));
    message.remove_prefix(std::min(attribute.size() + 1, message.size()));
    return take_prefix(attribute, name) ? attribute : "";
}

}  // namespace

std::string ScramClient::first_message() const {
    std::string message = std::string(kNoBinding) + "n=";
    for (const char letter : user)
        message += letter == ',' ? "=2C" : letter == '=' ? "=3D" : std::string(1, letter);
    return message + ",r=" + nonce;
}

Result<ScramClient::Answer> ScramClient::answer(std::string_view challenge) const {
    std::string_view rest = challenge;
    const std::string both_nonces(take_attribute(rest, "r="));
    const std::string salt = json::from_base64(take_attribute(rest, "s=")).value_or("");
    const int iterations = to_number<int>(take_attribute(rest, "i=")).value_or(0);
    if (!both_nonces.starts_with(nonce) || both_nonces == nonce || salt.empty() ||
        iterations < kIterationsLeast || iterations > kIterationsMost)
        return fail(Errc::Conflict,
                    "its challenge for SCRAM has a wrong nonce, salt or number of iterations");
    const EVP_MD* hash = mechanism.ends_with("512") ? EVP_sha512() : EVP_sha256();
    const int size = EVP_MD_get_size(hash);
    std::string salted(size, '\0'), stored_key(size, '\0');
    CHECK(PKCS5_PBKDF2_HMAC(password.data(), static_cast<int>(password.size()), octets(salt),
                            static_cast<int>(salt.size()), iterations, hash, size, room_in(salted)),
          "OpenSSL has SHA-2");
    const std::string client_key = hmac_of(hash, salted, "Client Key");
    CHECK(EVP_Digest(client_key.data(), size, room_in(stored_key), nullptr, hash, nullptr),
          "OpenSSL has SHA-2");
    const std::string claim = "c=" + json::to_base64(kNoBinding) + ",r=" + both_nonces;
    const std::string dialogue =
        first_message().substr(kNoBinding.size()) + "," + std::string(challenge) + "," + claim;
    std::string proof = hmac_of(hash, stored_key, dialogue);
    std::ranges::transform(proof, client_key, proof.begin(), std::bit_xor<char>());
    return Answer{
        claim + ",p=" + json::to_base64(proof),
        "v=" + json::to_base64(hmac_of(hash, hmac_of(hash, salted, "Server Key"), dialogue))};
}

}  // namespace asterias::app::from_kafka
