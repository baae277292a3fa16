// A file of master keys. Each key that is accepted can seal and open the input.
#include "base/check.h"
#include "runtime/epoll/cipher/aes_gcm.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    const runtime::AesGcm cipher(runtime::parse_master_keys(text).value_or(port::MasterKeys()));
    for (const port::MasterKey& key : cipher.master_keys()) {
        BytesBuilder box, plain;
        CHECK(!cipher.open(key.secret, key.id, text, plain), "the input is no box");
        cipher.seal(key.secret, key.id, text, box);
        CHECK(cipher.open(key.secret, key.id, box.view(), plain), "a box opens");
        CHECK(plain.view() == text, "a box holds its plain text");
    }
    return 0;
}
