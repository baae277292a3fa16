#include "proto/kafka/frame.h"

#include <algorithm>
#include <array>

namespace asterias::kafka {

std::span<const Api> all_apis() {
    constexpr int16_t kNever = INT16_MAX;
    static constexpr auto kApis = [] {
        auto all = std::to_array<Api>({
#define SHARED(...)
#define API(key, name, space, version_min, version_max, flexible_from, ...) \
    {ApiKey::name, #name, version_min, version_max, flexible_from},
#include "proto/kafka/messages.def"
        });
        std::ranges::sort(all, {}, &Api::key);
        return all;
    }();
    return kApis;
}

const Api* find_api(ApiKey key) {
    const std::span<const Api> all = all_apis();
    const auto found = std::ranges::find(all, key, &Api::key);
    return found == all.end() ? nullptr : &*found;
}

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

// The client ID has a plain length in every version.
Bytes frame_request(const Header& header, Writer& body) {
    Writer head;
    head.i16(std::to_underlying(header.key)).i16(header.version).i32(header.correlation);
    head.text(header.client_id);
    head.raw(Writer(find_api(header.key)->is_flexible(header.version)).tags().take());
    return Writer().count(head.size() + body.size()).raw(head.take()).raw(body.take()).take();
}

void skip_response_header(Reader& in, ApiKey key, int16_t version) {
    in.i32();  // the correlation ID
    in.set_flexible(find_api(key)->is_flexible(version));
    if (key != ApiKey::ApiVersions) in.tags();
}

}  // namespace asterias::kafka
