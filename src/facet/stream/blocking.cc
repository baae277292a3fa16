#include "facet/stream/blocking.h"

#include <algorithm>

#include "core/store/arguments.h"
#include "core/store/command.h"

namespace asterias::kv {
namespace {

constexpr int64_t kLongestMs = int64_t{100} * 365 * 24 * 3600 * 1000;

}  // namespace

std::optional<std::chrono::milliseconds> stream_timeout(const Command& command) {
    int64_t ms = 0;
    if (!parse_integer(command.values[kReadBlock].view(), ms)) return std::nullopt;
    return std::chrono::milliseconds(std::min(ms, kLongestMs));
}

void begin_stream_wait(Command& command) { command.values[kReadTry] = Bytes::literal(kFirstTry); }

std::optional<std::chrono::milliseconds> pause_before_claim(const Reply& reply) {
    if (reply.kind != Reply::Kind::Integer) return std::nullopt;
    return std::chrono::milliseconds(std::clamp<int64_t>(reply.integer, 1, kLongestMs));
}

bool must_wait_for_stream(Command& command, Reply& reply) {
    if (reply.kind == Reply::Kind::Integer ||
        (reply.kind == Reply::Kind::Array && reply.items.size() == command.keys.size())) {
        for (size_t i = 0; i < reply.items.size(); ++i)
            command.values[kReadIds + i] = Bytes::copy(reply.items[i].text.view());
        command.values[kReadTry] = Bytes::literal(kLaterTry);
        reply = Reply::nil_array();
    }
    return reply.kind == Reply::Kind::NilArray;
}

}  // namespace asterias::kv
