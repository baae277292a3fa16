#include "tool/archive/seal.h"

#include <algorithm>
#include <bit>
#include <memory>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <zstd.h>

#include "base/check.h"
#include "base/checksum/crc32c.h"
#include "client/console/secret.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::archive {
namespace {

constexpr std::string_view kMagic = "asterias backups\n";
constexpr uint8_t kSealFormat = 1;
constexpr int kSaltBytes = 16, kNonceBytes = 12, kTagBytes = 16;
constexpr int kUsualLevel = 1, kQuickLevel = -1;  // of zstd
constexpr uint64_t kScryptCost = 1 << 17, kScryptBlock = 8, kScryptMemory = 256 << 20;

struct Header {
    Bytes salt, check;  // both are empty without encryption
};

std::unexpected<Error> damaged() { return fail(Errc::Corrupt, "it is damaged"); }

Result<Header> decode_header(const Bytes& bytes) {
    wire::Reader in(bytes);
    if (in.raw(kMagic.size()).view() != kMagic) return damaged();
    if (const uint8_t format = in.u8(); in.ok() && format != kSealFormat)
        return fail(Errc::Unsupported, "it has format " + std::to_string(format) +
                                           "; use a newer version of asterias");
    Header header{in.bytes(), in.bytes()};
    const uint32_t sum = crc32c(bytes.view().substr(0, in.position()));
    if (in.u32() != sum || !in.ok() || !in.at_end()) return damaged();
    return header;
}

Bytes random_bytes(int count) {
    BytesBuilder out;
    const bool drawn = RAND_bytes(out.extend(count), count) == 1;
    CHECK(drawn, "the system has random numbers");
    return out.take();
}

// AES-256-GCM. Encryption writes `tag`, and decryption checks it.
bool run_cipher(bool encrypt, const Digest& key, const uint8_t* nonce, std::span<const uint8_t> in,
                uint8_t* out, uint8_t* tag) {
    const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> owner(
        EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
    EVP_CIPHER_CTX* c = owner.get();
    int count = 0;
    return c && EVP_CipherInit_ex(c, EVP_aes_256_gcm(), nullptr, key.data(), nonce, encrypt) == 1 &&
           EVP_CipherUpdate(c, out, &count, in.data(), static_cast<int>(in.size())) == 1 &&
           (encrypt || EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_SET_TAG, kTagBytes, tag) == 1) &&
           EVP_CipherFinal_ex(c, out + count, &count) == 1 &&
           (!encrypt || EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, kTagBytes, tag) == 1);
}

// Appends one frame to `out`, and leaves room for the cipher's tag.
void compress(std::string_view head, std::string_view body, int level, BytesBuilder& out) {
    const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(),
                                                                       ZSTD_freeCCtx);
    ZSTD_CCtx_setParameter(context.get(), ZSTD_c_compressionLevel, level);
    ZSTD_CCtx_setParameter(context.get(), ZSTD_c_checksumFlag, 1);
    ZSTD_CCtx_setPledgedSrcSize(context.get(), head.size() + body.size());
    const size_t start = out.size(), room = ZSTD_compressBound(head.size() + body.size());
    out.reserve(start + room + kTagBytes);
    ZSTD_outBuffer frame{out.extend(room), room, 0};
    ZSTD_inBuffer first{head.data(), head.size(), 0}, second{body.data(), body.size(), 0};
    if (!head.empty()) ZSTD_compressStream2(context.get(), &frame, &first, ZSTD_e_continue);
    const size_t left = ZSTD_compressStream2(context.get(), &frame, &second, ZSTD_e_end);
    CHECK(left == 0 && first.pos == first.size, "compression has the room that it asked for");
    out.truncate(start + frame.pos);
}

Result<Bytes> decompress(const Bytes& frame, size_t bytes_most) {
    const auto size = ZSTD_getFrameContentSize(frame.data(), frame.size());
    if (size == 0 || size > bytes_most) return damaged();  // its error codes are large numbers
    BytesBuilder out(size);
    if (ZSTD_decompress(out.extend(size), size, frame.data(), frame.size()) != size)
        return damaged();
    return out.take();
}

}  // namespace

Seal::Keys Seal::derive(const std::string& passphrase, const Bytes& salt) {
    std::array<uint8_t, sizeof(Keys)> out{};
    const int done =
        EVP_PBE_scrypt(passphrase.data(), passphrase.size(), salt.data(), salt.size(), kScryptCost,
                       kScryptBlock, 1, kScryptMemory, out.data(), out.size());
    CHECK(done == 1, "there are 128 MiB of memory to derive the keys");
    return std::bit_cast<Keys>(out);
}

Bytes Seal::new_header(const std::string& passphrase) {
    Bytes salt;
    std::string check;
    if (!passphrase.empty()) {
        salt = random_bytes(kSaltBytes);
        const Keys keys = derive(app::spellings_of(passphrase).front(), salt);
        check.assign(keys.check.begin(), keys.check.end());
    }
    wire::Writer out;
    out.raw(kMagic).u8(kSealFormat).bytes(salt).bytes(check);
    return out.u32(crc32c(out.view())).take();
}

Result<bool> Seal::is_encrypted(const Bytes& header) {
    return !TRY(decode_header(header)).salt.empty();
}

Result<Seal> Seal::of(const Bytes& header, const std::string& passphrase) {
    const auto [salt, check] = TRY(decode_header(header));
    Seal seal;
    if (salt.empty() && passphrase.empty()) return seal;
    if (salt.empty())
        return fail(
            Errc::Conflict,
            "a passphrase was given, but these backups are not encrypted. Leave it out, or use a "
            "new directory for encrypted backups");
    for (const std::string& spelling : app::spellings_of(passphrase)) {
        seal.keys_ = derive(spelling, salt);
        if (std::ranges::equal(seal.keys_->check, check.span())) return seal;
    }
    return fail(Errc::Conflict, "the passphrase is wrong");
}

Result<Seal> Seal::with_secret(const Bytes& header, const Bytes& secret) {
    const auto [salt, check] = TRY(decode_header(header));
    Seal seal;
    if (salt.empty() && secret.empty()) return seal;
    std::array<uint8_t, sizeof(Keys)> bytes{};
    if (secret.size() != bytes.size()) return damaged();
    std::ranges::copy(secret.span(), bytes.begin());
    seal.keys_ = std::bit_cast<Keys>(bytes);
    if (!std::ranges::equal(seal.keys_->check, check.span())) return damaged();
    return seal;
}

Bytes Seal::secret() const {
    if (!keys_) return {};
    const auto bytes = std::bit_cast<std::array<char, sizeof(Keys)>>(*keys_);
    return Bytes::copy({bytes.data(), bytes.size()});
}

Digest Seal::digest(const Bytes& content) const {
    Digest out{};
    const bool done = keys_ ? HMAC(EVP_sha256(), keys_->names.data(), sizeof(Digest),
                                   content.data(), content.size(), out.data(), nullptr) != nullptr
                            : EVP_Digest(content.data(), content.size(), out.data(), nullptr,
                                         EVP_sha256(), nullptr) == 1;
    CHECK(done, "OpenSSL has SHA-256");
    return out;
}

Bytes Seal::close(const Bytes& content) const { return close({}, content, kUsualLevel); }

Bytes Seal::close_quickly(const Bytes& head, const Bytes& body) const {
    return close(head, body, kQuickLevel);
}

// The frame is encrypted in place, since new memory costs more than the cipher.
Bytes Seal::close(const Bytes& head, const Bytes& body, int level) const {
    BytesBuilder out;
    if (keys_) out.append(random_bytes(kNonceBytes).view());
    compress(head.view(), body.view(), level, out);
    if (!keys_) return out.take();
    uint8_t* const tag = out.extend(kTagBytes);
    const std::span frame(out.data() + kNonceBytes, tag);
    const bool done = run_cipher(true, keys_->cipher, out.data(), frame, frame.data(), tag);
    CHECK(done, "OpenSSL has AES-256-GCM");
    return out.take();
}

Result<Bytes> Seal::open(const Bytes& stored, size_t bytes_most) const {
    if (!keys_) return decompress(stored, bytes_most);
    if (stored.size() <= kNonceBytes + kTagBytes) return damaged();
    const Bytes body = stored.slice(kNonceBytes, stored.size() - kNonceBytes - kTagBytes);
    std::array<uint8_t, kTagBytes> tag{};
    std::ranges::copy(stored.span().last(kTagBytes), tag.begin());
    BytesBuilder frame(body.size());
    if (!run_cipher(false, keys_->cipher, stored.data(), body.span(), frame.extend(body.size()),
                    tag.data()))
        return damaged();
    return decompress(frame.take(), bytes_most);
}

}  // namespace asterias::archive
