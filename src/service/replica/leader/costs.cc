#include "service/replica/leader/costs.h"

#include <algorithm>

#include "service/replica/leader/round.h"

namespace asterias::replica {

bool is_small(const kv::Reply& reply) {
    if (reply.content_bytes() <= kv::kStoredReplyBytesMax) return true;
    wire::Writer encoded;
    kv::encode(encoded, reply);
    return encoded.size() <= kv::kStoredReplyBytesMax;
}

uint64_t facet_work(const std::vector<const kv::Record*>& records,
                    const kv::Evaluation& evaluation) {
    constexpr size_t kUsualWrites = 8, kWorkOfWrite = 64 * 1024;
    const bool is_of_facet =
        !records.empty() && records[0] && records[0]->type == kv::Type::Internal;
    const size_t writes = evaluation.writes.size();
    return is_of_facet && writes > kUsualWrites ? (writes - kUsualWrites) * kWorkOfWrite : 0;
}

size_t stored_records(const std::vector<kv::Write>& writes) {
    const auto stores = [](const kv::Write& write) { return !write.record.empty(); };
    return static_cast<size_t>(std::ranges::count_if(writes, stores));
}

size_t logged_bytes(const std::vector<kv::Write>& writes) {
    size_t bytes = 0;
    for (const auto& write : writes)
        bytes += write.key.size() + write.record.size() + write.until.size() + kWriteBytes;
    return bytes;
}

size_t logged_bytes(const kv::Evaluation& evaluation) {
    size_t published = 0;  // they are held as long as the entry
    for (const kv::Published& message : evaluation.published)
        published += sizeof message + message.channel.size() + message.payload.size();
    return logged_bytes(evaluation.writes) + 64 + published +
           std::min(kv::kStoredReplyBytesMax, evaluation.reply.content_bytes());
}

}  // namespace asterias::replica
