#include "runtime/agent/shared_keys.h"

#include <array>
#include <cstring>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "base/check.h"

namespace asterias::runtime {
namespace {

constexpr size_t kSaltBytes = 16, kTagBytes = port::kSealBytes - kSaltBytes;

const uint8_t* bytes_of(std::string_view text) {
    return reinterpret_cast<const uint8_t*>(text.data());
}

std::array<uint8_t, 32> derive(const std::string& key, std::string_view salt) {
    std::array<uint8_t, 32> derived{};
    const bool is_done = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                              bytes_of(salt), salt.size(), derived.data(), nullptr) != nullptr;
    CHECK(is_done, "OpenSSL has SHA-256");
    return derived;
}

struct Pass {
    bool seals;
    std::string_view salt, context, in;
    uint8_t *out, *tag;
};

bool run_gcm(const std::string& key, const Pass& pass) {
    constexpr std::array<uint8_t, 12> kNonce{};
    const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> state(
        EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
    int count = 0;
    const auto feed = [&](uint8_t* out, std::string_view in) {
        return in.empty() || EVP_CipherUpdate(state.get(), out, &count, bytes_of(in),
                                              static_cast<int>(in.size())) == 1;
    };
    const auto move_tag = [&](int order) {
        return EVP_CIPHER_CTX_ctrl(state.get(), order, kTagBytes, pass.tag) == 1;
    };
    return state &&
           EVP_CipherInit_ex(state.get(), EVP_aes_256_gcm(), nullptr, derive(key, pass.salt).data(),
                             kNonce.data(), pass.seals) == 1 &&
           feed(nullptr, pass.context) && feed(pass.out, pass.in) &&
           (pass.seals || move_tag(EVP_CTRL_GCM_SET_TAG)) &&
           EVP_CipherFinal_ex(state.get(), pass.out + pass.in.size(), &count) == 1 &&
           (!pass.seals || move_tag(EVP_CTRL_GCM_GET_TAG));
}

void draw(void* to, int count) {
    const int status = RAND_bytes(static_cast<uint8_t*>(to), count);
    CHECK(status == 1, "the system gives random bytes");
}

}  // namespace

std::string SharedKeys::new_key() {
    std::string key(kSharedKeyBytes, '\0');
    draw(key.data(), kSharedKeyBytes);
    return key;
}

std::vector<uint32_t> SharedKeys::fingerprints() const {
    std::vector<uint32_t> all(keys_.size());
    for (size_t i = 0; i < all.size(); ++i)
        std::memcpy(&all[i], derive(keys_[i], "fingerprint").data(), sizeof(uint32_t));
    return all;
}

Bytes SharedKeys::seal(std::string_view text, std::string_view context) {
    BytesBuilder sealed(text.size() + port::kSealBytes);
    uint8_t* salt = sealed.extend(text.size() + port::kSealBytes);
    draw(salt, kSaltBytes);
    const bool is_sealed =
        run_gcm(keys_.front(), {true, sealed.view().substr(0, kSaltBytes), context, text,
                                salt + kSaltBytes, salt + kSaltBytes + text.size()});
    CHECK(is_sealed, "OpenSSL has AES-GCM");
    return sealed.take();
}

std::optional<Bytes> SharedKeys::open(std::string_view sealed, std::string_view context) {
    if (sealed.size() < port::kSealBytes) return std::nullopt;
    const std::string_view hidden = sealed.substr(kSaltBytes, sealed.size() - port::kSealBytes);
    std::array<uint8_t, kTagBytes> tag{};
    std::memcpy(tag.data(), sealed.data() + sealed.size() - kTagBytes, kTagBytes);
    BytesBuilder text(hidden.size() + 1);
    uint8_t* out = text.extend(hidden.size());
    for (const std::string& key : keys_)
        if (run_gcm(key, {false, sealed.substr(0, kSaltBytes), context, hidden, out, tag.data()}))
            return text.take();
    return std::nullopt;
}

}  // namespace asterias::runtime
