#include "runtime/epoll/tls/join_token.h"

#include <openssl/err.h>

#include "base/check.h"
#include "runtime/epoll/tls/certificates.h"
#include "runtime/epoll/tls/openssl_internal.h"

namespace asterias::runtime {
namespace {

constexpr std::string_view kTokenFormat = "ast1.", kDigestName = "sha256:";
constexpr size_t kSecretDigits = 32, kPinDigits = 64, kIdBytes = 32, kSignatureBytes = 64;

const unsigned char* raw(std::string_view text) {
    return reinterpret_cast<const unsigned char*>(text.data());
}
unsigned char* room_in(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

bool is_hex(std::string_view text) {
    return text.find_first_not_of("0123456789abcdef") == text.npos;
}

OwnedKey key_from(const std::string& secret) {
    const std::string seed = sha256_of(secret);
    OwnedKey key(EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, raw(seed), seed.size()));
    CHECK(key, "OpenSSL has Ed25519");
    return key;
}

}  // namespace

JoinToken JoinToken::make(std::string authority) {
    JoinToken token;
    token.secret_ = random_hex(kSecretDigits / 2);
    token.authority_ = std::move(authority);
    return token;
}

Result<JoinToken> JoinToken::parse(std::string_view text) {
    constexpr size_t kDot = kTokenFormat.size() + kSecretDigits;
    if (text.size() != kDot + 1 + kPinDigits || !text.starts_with(kTokenFormat) ||
        text[kDot] != '.' || !is_hex(text.substr(kTokenFormat.size(), kSecretDigits)) ||
        !is_hex(text.substr(kDot + 1)))
        return fail(Errc::InvalidArgument,
                    "is not a whole join token, which begins with ast1. and has 102 characters. "
                    "Run asterias secure token for a new one");
    JoinToken token;
    token.secret_ = text.substr(kTokenFormat.size(), kSecretDigits);
    token.authority_ = std::string(kDigestName).append(text.substr(kDot + 1));
    return token;
}

std::string JoinToken::text() const {
    return std::string(kTokenFormat) + secret_ + "." + authority_.substr(authority_.find(':') + 1);
}

std::string JoinToken::id() const {
    std::string id(kIdBytes, 0);
    size_t size = id.size();
    const int done = EVP_PKEY_get_raw_public_key(key_from(secret_).get(), room_in(id), &size);
    CHECK(done == 1, "a key has a public half");
    return id;
}

std::string JoinToken::sign(std::string_view message) const {
    const OwnedKey key = key_from(secret_);
    const Owned<EVP_MD_CTX, EVP_MD_CTX_free> context(EVP_MD_CTX_new());
    std::string signature(kSignatureBytes, 0);
    size_t size = signature.size();
    const bool done =
        context && EVP_DigestSignInit(context.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
        EVP_DigestSign(context.get(), room_in(signature), &size, raw(message), message.size()) == 1;
    CHECK(done, "there is memory for a signature");
    return signature;
}

bool JoinToken::verifies(const std::string& id, std::string_view message,
                         const std::string& signature) {
    const OwnedKey key(EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, raw(id), id.size()));
    const Owned<EVP_MD_CTX, EVP_MD_CTX_free> context(EVP_MD_CTX_new());
    const bool right =
        key && context &&
        EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
        EVP_DigestVerify(context.get(), raw(signature), signature.size(), raw(message),
                         message.size()) == 1;
    ERR_clear_error();
    return right;
}

}  // namespace asterias::runtime
