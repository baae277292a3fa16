// runtime/epoll/imported_hash.h: the password hashes of RabbitMQ and Mosquitto.
//   rabbitmq-sha256$BASE64   4 bytes of salt, and the digest of salt and password; or sha512, md5
//   $6$SALT$DIGEST           SHA-512 of password and salt, both fields in base64
//   $7$ITERATIONS$SALT$KEY   PBKDF2 with SHA-512
// Threading: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace asterias::runtime {

// Returns the iterations of the hash, which are 1 for a digest, or nothing if it is no such hash.
std::optional<uint32_t> iterations_of_imported(std::string_view hash);
bool matches_imported(std::string_view hash, std::string_view password);

}  // namespace asterias::runtime
