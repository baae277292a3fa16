// port/cipher.h: authenticated encryption, and the master keys of a node. The simulator has no
// cipher, because it does not link OpenSSL.
// Threading: any thread.
#pragma once

#include <string>
#include <vector>

#include "base/bytes.h"

namespace asterias::port {

struct MasterKey {
    std::string id;  // derived from the secret, and safe to show
    std::string secret;
};
// The first key encrypts new data. All keys decrypt.
using MasterKeys = std::vector<MasterKey>;

class FileCipher {
public:
    static constexpr size_t kKeyBytes = 32;
    static constexpr size_t kOverheadBytes = 28;  // the nonce and the tag, with which a box begins

    virtual ~FileCipher() = default;

    virtual MasterKeys master_keys() const = 0;
    virtual std::string random_key() const = 0;
    // Returns an independent key for each label. It reveals nothing about `key` or the label.
    virtual std::string derive(std::string_view key, std::string_view label) const = 0;

    // Appends a box to `out`: the plain text, encrypted with a new random nonce. The context is
    // authenticated but not stored. Requires: the key has kKeyBytes.
    virtual void seal(std::string_view key, std::string_view context, std::string_view plain,
                      BytesBuilder& out) const = 0;
    // Appends the plain text of a box to `out`. Returns false, and appends nothing, if the key, the
    // context or the box is not that of seal(). Requires: the key has kKeyBytes.
    virtual bool open(std::string_view key, std::string_view context, std::string_view box,
                      BytesBuilder& out) const = 0;
};

}  // namespace asterias::port
