#include "wire/writer.h"

namespace asterias::wire {

void Writer::link(const Bytes& bytes) {
    varint(bytes.size());
    links_->push_back({out_.size(), bytes});
    linked_bytes_ += bytes.size();
}

}  // namespace asterias::wire
