// tool/archive/chunker.h: cuts the items of a keyspace into chunks. Whether a chunk ends behind an
// item depends on the hash of its key, and not on its position. So a change of the data alters the
// chunk that it falls into, and seldom the next one. Threading: values.
#pragma once

#include "core/store/items.h"

namespace asterias::archive {

class Chunker {
public:
    // True if the chunk ends here; the caller then takes it.
    bool add(const kv::Item& item);
    uint64_t items() const { return items_; }
    Bytes take();

private:
    wire::Writer content_;
    uint64_t items_ = 0;
    uint64_t key_hash_ = 0;  // of the key that elements belong to
};

}  // namespace asterias::archive
