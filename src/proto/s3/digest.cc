#include "proto/s3/digest.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <utility>
#include <zlib.h>

#include "base/big_endian.h"
#include "base/check.h"
#include "base/checksum/crc32c.h"
#include "base/hash.h"
#include "proto/http/message.h"

namespace asterias::s3 {
namespace {

struct AlgorithmRow {
    std::string_view name;
    size_t bytes;
    uint64_t polynomial;  // the CRC polynomial, with its bits reversed
};
constexpr AlgorithmRow kAlgorithms[] = {
    {"crc32", 4, 0xEDB88320}, {"crc32c", 4, 0x82F63B78}, {"crc64nvme", 8, 0x9A6C9329AC4BC9B5},
    {"sha1", 20, 0},          {"sha256", 32, 0},         {"md5", 16, 0}};

constexpr const AlgorithmRow& row_of(Algorithm algorithm) {
    return kAlgorithms[std::to_underlying(algorithm)];
}

const EVP_MD* hash_of(Algorithm algorithm) {
    return algorithm == Algorithm::Md5    ? EVP_md5()
           : algorithm == Algorithm::Sha1 ? EVP_sha1()
                                          : EVP_sha256();
}

// Multiplies two polynomials modulo the CRC polynomial. The highest bit is the constant term.
uint64_t product(const AlgorithmRow& crc, uint64_t a, uint64_t b) {
    uint64_t sum = 0;
    for (uint64_t bit = uint64_t{1} << (8 * crc.bytes - 1); bit != 0; bit >>= 1) {
        if (a & bit) sum ^= b;
        b = (b >> 1) ^ (b & 1 ? crc.polynomial : 0);
    }
    return sum;
}

}  // namespace

std::string_view name_of(Algorithm algorithm) { return row_of(algorithm).name; }
size_t bytes_of(Algorithm algorithm) { return row_of(algorithm).bytes; }

std::optional<Algorithm> checksum_named(std::string_view name) {
    for (uint8_t i = 0; i < std::to_underlying(Algorithm::Md5); ++i)
        if (http::is_named(name, kAlgorithms[i].name)) return static_cast<Algorithm>(i);
    return std::nullopt;
}

void Digest::Free::operator()(void* context) const {
    EVP_MD_CTX_free(static_cast<EVP_MD_CTX*>(context));
}

Digest::Digest(Algorithm algorithm) : algorithm_(algorithm) {
    if (row_of(algorithm).polynomial != 0) return;
    EVP_MD_CTX* context = EVP_MD_CTX_new();
    context_.reset(context);
    CHECK(EVP_DigestInit_ex2(context, hash_of(algorithm), nullptr) == 1, "OpenSSL has the hash");
}

void Digest::add(std::string_view bytes) {
    if (bytes.empty()) return;
    if (context_)
        EVP_DigestUpdate(static_cast<EVP_MD_CTX*>(context_.get()), bytes.data(), bytes.size());
    else if (algorithm_ == Algorithm::Crc32)
        crc_ = crc32_z(crc_, reinterpret_cast<const Bytef*>(bytes.data()), bytes.size());
    else if (algorithm_ == Algorithm::Crc32c)
        crc_ = crc32c(bytes, static_cast<uint32_t>(crc_));
    else
        crc_ = ~reflected_crc64<row_of(Algorithm::Crc64Nvme).polynomial>(bytes, ~crc_);
}

std::string Digest::finish() {
    if (!context_) return big_endian(std::exchange(crc_, 0), bytes_of(algorithm_));
    auto* context = static_cast<EVP_MD_CTX*>(context_.get());
    std::string out(bytes_of(algorithm_), '\0');
    EVP_DigestFinal_ex(context, reinterpret_cast<uint8_t*>(out.data()), nullptr);
    EVP_DigestInit_ex2(context, nullptr, nullptr);
    return out;
}

std::string digest_of(Algorithm algorithm, std::string_view bytes) {
    Digest digest(algorithm);
    digest.add(bytes);
    return digest.finish();
}

std::string hmac(Algorithm algorithm, std::string_view key, std::string_view text) {
    std::string out(bytes_of(algorithm), '\0');
    const uint8_t* made = HMAC(hash_of(algorithm), key.data(), static_cast<int>(key.size()),
                               reinterpret_cast<const uint8_t*>(text.data()), text.size(),
                               reinterpret_cast<uint8_t*>(out.data()), nullptr);
    CHECK(made, "OpenSSL has the hash");
    return out;
}

// Appending n bytes multiplies the first CRC by x to the power of 8n.
std::string joined_crc(Algorithm algorithm, std::string_view first, std::string_view second,
                       uint64_t second_bytes) {
    const AlgorithmRow& crc = row_of(algorithm);
    uint64_t shifted = from_big_endian(first), power = uint64_t{1} << (8 * crc.bytes - 9);
    for (; second_bytes > 0; second_bytes >>= 1, power = product(crc, power, power))
        if (second_bytes & 1) shifted = product(crc, shifted, power);
    return big_endian(shifted ^ from_big_endian(second), crc.bytes);
}

bool is_same_secret(std::string_view a, std::string_view b) {
    return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace asterias::s3
