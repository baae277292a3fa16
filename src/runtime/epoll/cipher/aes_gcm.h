// runtime/epoll/cipher/aes_gcm.h: port::FileCipher with OpenSSL's AES-256-GCM and HMAC-SHA-256.
// Threading: any thread.
#pragma once

#include <mutex>

#include "base/result.h"
#include "port/cipher.h"

namespace asterias::runtime {

// Parses a key file. Each line is empty, a comment that begins with #, or a key of 64 hexadecimal
// digits. Errors: InvalidArgument, with a text that quotes nothing of the file.
Result<port::MasterKeys> parse_master_keys(std::string_view text);

class AesGcm final : public port::FileCipher {
public:
    explicit AesGcm(port::MasterKeys keys = {}) : master_keys_(std::move(keys)) {}

    void set_master_keys(port::MasterKeys keys);

    port::MasterKeys master_keys() const override;
    std::string random_key() const override;
    std::string derive(std::string_view key, std::string_view label) const override;
    void seal(std::string_view key, std::string_view context, std::string_view plain,
              BytesBuilder& out) const override;
    bool open(std::string_view key, std::string_view context, std::string_view box,
              BytesBuilder& out) const override;

private:
    mutable std::mutex mutex_;
    port::MasterKeys master_keys_;  // guarded by mutex_
};

}  // namespace asterias::runtime
