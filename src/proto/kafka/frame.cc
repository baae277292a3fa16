#include "proto/kafka/frame.h"

namespace asterias::kafka {

size_t length_at(const Bytes& bytes, size_t at) {
    return static_cast<uint32_t>(Reader(bytes.slice(at, kLengthBytes)).i32());
}

Header read_header(Reader& in) {
    return {static_cast<ApiKey>(in.i16()), in.i16(), in.i32(), in.text()};
}

void write_response(Chain& out, const Header& request, bool is_flexible, Writer& body) {
    const bool has_tags = is_flexible && request.key != ApiKey::ApiVersions;
    Writer head(has_tags);
    head.i32(static_cast<int32_t>(sizeof request.correlation + has_tags + body.size()));
    head.i32(request.correlation).tags().move_to(out);
    body.move_to(out);
}

}  // namespace asterias::kafka
