#include "base/bytes.h"

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <limits>
#include <new>

#include "base/check.h"

namespace asterias {
namespace detail {

Buffer* Buffer::make(size_t capacity) {
    CHECK(capacity <= std::numeric_limits<uint32_t>::max(), "one buffer holds less than 4 GiB");
    void* memory = std::malloc(sizeof(Buffer) + capacity);
    if (!memory) throw std::bad_alloc();
    auto* buffer = new (memory) Buffer;
    buffer->capacity = static_cast<uint32_t>(capacity);
    return buffer;
}

void Buffer::destroy() { std::free(this); }

}  // namespace detail

Bytes Bytes::copy(std::string_view text) {
    if (text.empty()) return {};
    Bytes b;
    b.buffer_ = detail::Buffer::make(text.size());
    std::memcpy(b.buffer_->data(), text.data(), text.size());
    b.data_ = b.buffer_->data();
    b.size_ = text.size();
    return b;
}

void Bytes::fail_slice() {
    check_failed("offset + count <= size", "a slice lies inside its bytes");
}

Bytes Bytes::compact() const {
    if (!buffer_ || size_ * 2 >= buffer_->capacity) return *this;
    return copy(view());
}

void BytesBuilder::grow(size_t at_least) {
    size_t capacity = std::max<size_t>({at_least, this->capacity() * 2, 64});
    auto* bigger = detail::Buffer::make(capacity);
    if (size_ > 0) std::memcpy(bigger->data(), buffer_->data(), size_);
    if (buffer_) buffer_->unref();
    buffer_ = bigger;
}

void BytesBuilder::truncate(size_t count) {
    CHECK(count <= size_, "truncate only shrinks");
    size_ = count;
}

}  // namespace asterias
