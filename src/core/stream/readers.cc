#include "core/stream/readers.h"

#include <algorithm>

#include "core/recovery/record.h"

namespace asterias::stream {
namespace {

using catalogue::Catalogue;
using catalogue::Section;

uint64_t recoveries_of(const Catalogue& catalogue) {
    return recovery::record_of(catalogue).incarnations.size();
}

}  // namespace

Readers readers_of(const Catalogue& catalogue) {
    const Bytes section = catalogue.section(Section::Timeline);
    return section.empty() ? Readers() : decode<Readers>(section).value_or(Readers());
}

Result<Catalogue> with_reader(const Catalogue& catalogue, Reader reader, bool reads,
                              uint64_t random) {
    Readers readers = readers_of(catalogue);
    if (readers.has(reader) == reads) return catalogue;
    (reader == Reader::Store ? readers.has_store : readers.has_standby) = reads;
    if (readers.timeline.id == 0) {
        readers.timeline.id = std::max<uint64_t>(random, 1);
        readers.recoveries = recoveries_of(catalogue);
    }
    return with_section(catalogue, Section::Timeline, encode(readers));
}

Result<Catalogue> with_timeline(const Catalogue& catalogue, uint64_t parent, uint64_t forked_at,
                                uint64_t random) {
    Readers readers = readers_of(catalogue);
    readers.timeline = {std::max<uint64_t>(random, 1), parent, forked_at};
    readers.recoveries = recoveries_of(catalogue);
    return with_section(catalogue, Section::Timeline, encode(readers));
}

bool needs_timeline(const Catalogue& catalogue) {
    const Readers readers = readers_of(catalogue);
    return readers.timeline.id != 0 && readers.recoveries != recoveries_of(catalogue);
}

}  // namespace asterias::stream
