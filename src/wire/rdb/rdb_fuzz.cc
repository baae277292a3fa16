// Any bytes as a file, as CBOR, and as a payload of RESTORE with a correct checksum. A value
// that can be read is written, and must be read as the same again.
#include <cstdlib>

#include "wire/json/json.h"
#include "wire/rdb/document.h"
#include "wire/rdb/dump.h"
#include "wire/rdb/file.h"

using namespace asterias;
using namespace asterias::rdb;

namespace {
constexpr size_t kMost = 1024 * 1024;

Result<Bytes> rewritten(std::string_view payload) {
    const Dump dump = TRY(Dump::open(payload));
    DumpBuilder builder(dump.type > Type::Json ? Type::Hash : dump.type);
    TRY(dump.read(kMost, [&](const Element& element) {
        builder.add(element);
        return builder.bytes() < 64 * kMost;
    }));
    return builder.payload();
}

// How far the reader comes.
uint64_t read_file(Input in) {
    FileReader file(std::move(in));
    while (file.next().value_or(std::nullopt) && file.value([](const Element&) { return true; })) {
    }
    return file.offset();
}
}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    for (const uint16_t version : {kRedis74, kValkey9}) {
        wire::Writer payload;
        payload.raw(text).u16(version);
        const auto once = rewritten(payload.u64(crc64(payload.view())).view());
        if (once && rewritten(once->view()).value_or(Bytes()) != *once) std::abort();
    }
    if (const auto document = text_of_cbor(text, kMost); document && !json::is_utf8(*document))
        std::abort();
    const auto in_pieces = [left = text]() mutable {
        const std::string_view piece = left.substr(0, 7);
        left.remove_prefix(piece.size());
        return piece;
    };
    if (read_file(Input(text, kMost)) != read_file(Input(in_pieces, kMost))) std::abort();
    return 0;
}
