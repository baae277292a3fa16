// proto/kafka/frame.h: the APIs with their versions, the length before each request, and the
// headers of requests and responses.
#pragma once

#include <span>

#include "proto/kafka/bytes.h"

namespace asterias::kafka {

inline constexpr size_t kLengthBytes = 4;

enum class ApiKey : int16_t {
#define SHARED(...)
#define API(key, name, ...) name = (key),
#include "proto/kafka/messages.def"
};

struct Api {
    ApiKey key;
    std::string_view name;
    int16_t version_min, version_max, flexible_from;

    bool is_flexible(int16_t version) const { return version >= flexible_from; }
};
// Returns all APIs, sorted by key.
std::span<const Api> all_apis();
// Returns null for an API that is not served.
const Api* find_api(ApiKey key);

struct Header {
    ApiKey key{};
    int16_t version = 0;
    int32_t correlation = 0;
    Bytes client_id{};
};

// The length of the request that begins at `at`. Requires: kLengthBytes are there.
size_t length_at(const Bytes& bytes, size_t at);
// Stops before the tagged fields of a flexible version. Requires: `in` is not yet flexible.
Header read_header(Reader& in);
// Takes the body. The header of ApiVersions has no tagged fields in any version.
void write_response(Chain& out, const Header& request, bool is_flexible, Writer& body);

// The client's side. These two require a key that find_api() knows. The first takes the body, and
// the second makes `in` flexible if the version is.
Bytes frame_request(const Header& header, Writer& body);
void skip_response_header(Reader& in, ApiKey key, int16_t version);

}  // namespace asterias::kafka
