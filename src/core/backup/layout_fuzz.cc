// Decodes the files of a store, their names, and the shipper's record. Each value that a decoder
// accepts must be safe to use.
#include <cstdlib>

#include "core/backup/tracks.h"
#include "core/stream/types.h"

using namespace asterias;
using namespace asterias::backup;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const Bytes data = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    (void)backup_named(data.view());
    (void)segment_named(data.view());
    (void)chunk_named(data.view());
    if (const auto backup = decode_backup(data)) {
        if (decode_backup(encode(*backup)).value() != *backup) std::abort();
        for (const Base& base : backup->bases) {
            TrackedBase tracked(base, std::string((base.chunks.size() + 7) / 8, '\0'));
            tracked.note({backup->identity, {}});
            (void)Draft(base.group, base.through, 1).next(&tracked, 1);
        }
    }
    if (const auto segment = decode_segment(data); segment && !decode_segment(encode(*segment)))
        std::abort();
    if (const auto rows = decode_rows(data);
        rows && decode_rows(encode_rows(*rows)).value() != *rows)
        std::abort();
    if (const auto progress = stream::decode<Progress>(data))
        (void)Tracks(*progress, nullptr).progress();
    return 0;
}
