#include "facet/topic/admission.h"

namespace asterias::topic {
namespace {

// The leader does not know the decompressed size, so it estimates the work from the batch's size.
constexpr uint64_t kUsualInflation = 16, kWorkOfCompressing = 8;
// Recompression can enlarge each batch of a command, whose writes must fit into one log entry.
constexpr size_t kWrittenBytesMost = 8 * 1024 * 1024;

uint64_t work_of_opening(const records::Head& told) {
    return told.bytes * (told.codec == records::Codec::None ? 1 : kUsualInflation);
}

records::TimeRange admitted_times(const Log& log) {
    const Policy& policy = log.policy();
    records::TimeRange times;
    if (policy.stamps_append_time) return times;
    if (policy.time_before_ms) times.first = log.store().now_ms() - *policy.time_before_ms;
    if (policy.time_after_ms) times.last = log.store().now_ms() + *policy.time_after_ms;
    return times;
}

// The header has the highest time, so only a lower bound needs the records.
bool has_bad_time(const Log& log, const Bytes& batch, const records::Head& told,
                  const records::TimeRange& times) {
    if (!times.admits(told.max_timestamp)) return true;
    if (times.first == INT64_MIN) return false;
    log.store().expect(work_of_opening(told));
    return !records::find_bad_records(batch, {.times = times}, 1).empty();
}

}  // namespace

// As in Kafka, max.message.bytes applies both before and after recompression.
std::expected<Bytes, Position> admit(const Log& log, const Bytes& batch, bool has_keyless) {
    const Policy& policy = log.policy();
    const auto refused = [&log](Refusal refusal) { return std::unexpected(log.position(refusal)); };
    const records::Head told = records::read_head(batch.view()).value();
    if (std::ssize(batch) > policy.batch_bytes_max) return refused(Refusal::TooLarge);
    if (has_keyless && policy.compacts) return refused(Refusal::Keyless);
    if (const records::TimeRange times = admitted_times(log);
        has_bad_time(log, batch, told, times)) {
        auto refusal = refused(Refusal::BadTime);
        refusal.error().times = times;
        return refusal;
    }
    if (policy.codec.value_or(told.codec) == told.codec) return batch;
    if (told.codec != records::Codec::None && log.store().written_bytes() > kWrittenBytesMost)
        return refused(Refusal::Later);
    log.store().expect(kWorkOfCompressing * work_of_opening(told));
    Bytes changed = records::recompress(batch, *policy.codec, policy.codec_level).value();
    if (std::ssize(changed) > policy.batch_bytes_max || changed.size() > records::kBatchBytesMax)
        return refused(Refusal::TooLarge);
    return changed;
}

}  // namespace asterias::topic
