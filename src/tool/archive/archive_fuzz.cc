// Everything that reads the files of a backup: what it accepts, it writes back with equal meaning.
#include "base/check.h"
#include "core/store/items.h"
#include "tool/archive/seal.h"

using namespace asterias;
using namespace asterias::archive;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    static const Seal kPlain = Seal::of(Seal::new_header(""), "").value();
    static const Seal kSecret = Seal::of(Seal::new_header("a"), "a").value();
    constexpr size_t kMost = 1 << 20;
    Bytes data = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    if (const auto encrypted = Seal::is_encrypted(data); encrypted && !*encrypted)
        CHECK(Seal::of(data, "").has_value(), "a plain header needs no passphrase");
    CHECK(!kSecret.open(data, kMost), "a file cannot be made without the key");
    data = kPlain.open(data, kMost).value_or(data);
    if (const auto manifest = decode_manifest(data))
        CHECK(decode_manifest(encode(*manifest)).value() == *manifest, "a manifest reads back");
    if (const auto items = kv::decode_items(data)) {
        wire::Writer out;
        for (const kv::Item& item : *items)
            kv::encode(out, item);
        CHECK(kv::decode_items(out.take()).value() == *items, "items read back");
    }
    return 0;
}
