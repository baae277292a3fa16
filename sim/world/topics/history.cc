#include "sim/world/topics/history.h"

#include <algorithm>

namespace asterias::sim {
namespace {

using Places = std::vector<std::optional<int64_t>>;  // the offset of each record in the log

std::string record_name(size_t record) { return "record " + std::to_string(record); }

std::optional<std::string> place_records(const TopicHistory& history, Places& places) {
    for (const auto& [partition, records] : history.log) {
        std::map<uint64_t, size_t> last;  // by producer
        for (const auto& [offset, record] : records) {
            if (record >= places.size() || history.records[record].partition != partition)
                return record_name(record) + " was never sent to partition " +
                       std::to_string(partition);
            if (places[record]) return record_name(record) + " is in the log twice";
            places[record] = offset;
            size_t& latest = last[history.records[record].producer];
            if (latest > record)
                return record_name(latest) + " has overtaken " + record_name(record);
            latest = record;
        }
    }
    return std::nullopt;
}

std::optional<std::string> judge_places(const TopicHistory& history, const Places& places) {
    using enum TopicHistory::Fate;
    std::vector<TopicHistory::Fate> fates = history.transactions;
    for (size_t record = 0; record < places.size(); ++record) {
        const TopicHistory::Sent& sent = history.records[record];
        if (sent.transaction && fates[*sent.transaction] == Unknown)
            fates[*sent.transaction] = places[record] ? Committed : Aborted;
        if (sent.transaction && fates[*sent.transaction] == Aborted) {
            if (places[record]) return record_name(record) + " of an aborted transaction is read";
        } else if (sent.offset && places[record] != sent.offset) {
            return record_name(record) + " was acknowledged at offset " +
                   std::to_string(*sent.offset) +
                   (places[record] ? ", but is at " + std::to_string(*places[record])
                                   : ", but is lost");
        }
    }
    return std::nullopt;
}

}  // namespace

std::optional<std::string> judge(const TopicHistory& history) {
    Places places(history.records.size());
    if (auto breach = place_records(history, places)) return breach;
    if (auto breach = judge_places(history, places)) return breach;
    for (const TopicHistory::Reading& reading : history.readings) {
        const auto& log = history.log.at(reading.partition);
        if (!std::equal(log.lower_bound(reading.from), log.lower_bound(reading.until),
                        reading.records.begin(), reading.records.end()))
            return "a fetch of partition " + std::to_string(reading.partition) + " from offset " +
                   std::to_string(reading.from) + " has returned other records than the log has";
    }
    return std::nullopt;
}

size_t Ownership::grant(const std::string& member, int32_t partition, Tick asked_at,
                        bool is_judged) {
    const Tick now = tick();
    std::vector<size_t>& standing = standing_[partition];
    std::erase_if(standing, [&](size_t number) {
        Claim& other = claims_[number];
        if (other.is_judged && other.member != member && other.began_at < asked_at)
            other.superseded_at = now;
        return other.superseded_at.has_value();
    });
    claims_.push_back({member, partition, now, 0, is_judged});
    return standing.emplace_back(claims_.size() - 1);
}

Ownership::Breach Ownership::if_superseded(size_t claim, Tick asked_at,
                                           const std::string& deed) const {
    const Claim& own = claims_[claim];
    if (!own.superseded_at || *own.superseded_at > asked_at) return std::nullopt;
    return "member " + own.member + " " + deed + " partition " + std::to_string(own.partition) +
           " after another member has received it";
}

Ownership::Breach Ownership::heartbeat(size_t claim, Tick asked_at) {
    claims_[claim].confirmed_at = asked_at;
    return if_superseded(claim, asked_at, "still owns");
}

Ownership::Breach Ownership::commit(size_t claim, Tick asked_at) const {
    return if_superseded(claim, asked_at, "has committed an offset of");
}

bool Ownership::is_owned_since(int32_t partition, Tick since) const {
    const auto standing = standing_.find(partition);
    return standing != standing_.end() && std::ranges::any_of(standing->second, [&](size_t claim) {
               return claims_[claim].is_held && claims_[claim].confirmed_at > since;
           });
}

}  // namespace asterias::sim
