#include "edge/shared/users/sealed.h"

#include "base/ascii.h"
#include "base/text.h"
#include "core/users/users.h"
#include "wire/json/json.h"

namespace asterias::edge {
namespace {

std::string key_for_secrets(const port::FileCipher& cipher, std::string_view id) {
    for (const port::MasterKey& key : cipher.master_keys())
        if (key.id == id) return cipher.derive(key.secret, "stored secrets");
    return {};
}

}  // namespace

std::string sealed_secret(const port::FileCipher& cipher, std::string_view master_key_id,
                          std::string_view context, const std::string& secret) {
    const std::string key = key_for_secrets(cipher, master_key_id);
    if (key.empty() || secret.empty()) return secret;
    BytesBuilder box;
    cipher.seal(key, context, secret, box);
    return std::string(users::kSealedStart).append(master_key_id) + " " +
           json::to_base64(box.take().view());
}

std::string_view master_key_of(std::string_view stored) {
    return take_prefix(stored, users::kSealedStart) ? stored.substr(0, stored.find(' ')) : "";
}

Result<> unseal(const port::FileCipher* cipher, std::string_view context, std::string& stored) {
    const std::string_view id = master_key_of(stored);
    if (id.empty()) return {};
    const std::string key = cipher ? key_for_secrets(*cipher, id) : "";
    const auto box = json::from_base64(stored.substr(stored.rfind(' ') + 1));
    BytesBuilder plain;
    if (key.empty() || !box || !cipher->open(key, context, *box, plain))
        return fail(Errc::NotFound, "a secret is encrypted with the master key " +
                                        without_controls(id.substr(0, 64)) +
                                        ", which the node's master-key-file lacks");
    stored = plain.take().str();
    return {};
}

}  // namespace asterias::edge
