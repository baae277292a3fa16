#include "edge/kafka/records/fetch_session.h"

#include "facet/topic/settings.h"

namespace asterias::edge_kafka {
namespace {

constexpr int32_t kEpochOfOpening = 0, kEpochWithoutSession = -1;
constexpr int16_t kFetchWithIdsFrom = 13;

}  // namespace

Code FetchSession::begin_fetch(Exchange& exchange, kafka::fetch::Request& request) {
    std::shared_ptr<FetchSession>& session = exchange.line->fetch_session;
    const bool has_ids = exchange.version >= kFetchWithIdsFrom;
    const bool is_own = session && session->id_ == request.session;
    const bool opens = request.session_epoch == kEpochOfOpening;
    if (request.session_epoch == kEpochWithoutSession) {
        if (is_own) session.reset();
        request.session = 0;
        return Code::None;
    }
    if (opens) {
        int32_t& last = exchange.parts.last_session;
        last = last % INT32_MAX + 1;
        session = std::make_shared<FetchSession>(exchange.parts, last);
        session->has_ids_ = has_ids;
    } else if (!is_own) {
        return Code::FetchSessionIdNotFound;
    } else if (session->next_epoch_ != request.session_epoch) {
        return Code::InvalidFetchSessionEpoch;
    } else if (session->has_ids_ != has_ids) {
        return Code::FetchSessionTopicIdError;
    }
    session->take(request);
    const auto is_long = [](const auto& one) { return one.name.size() > topic::kNameBytesMax; };
    if (exchange.parts.session_partitions > kSessionPartitionsMax ||
        std::ranges::any_of(request.topics, is_long)) {
        session.reset();
        request.session = 0;
        return opens ? Code::None : Code::FetchSessionIdNotFound;
    }
    request.session = session->id_;
    if (!opens) request.topics = session->all_topics();
    return Code::None;
}

void FetchSession::take(const kafka::fetch::Request& request) {
    next_epoch_ = next_epoch_ % INT32_MAX + 1;
    const size_t before = size_;
    for (const kafka::fetch::AskedTopic& topic : request.topics) {
        if (topic.partitions.empty()) continue;
        auto& partitions = topics_[key_of(topic)];
        for (const kafka::fetch::AskedPartition& asked : topic.partitions) {
            const auto [known, is_new] = partitions.try_emplace(asked.index);
            known->second.asked = asked;
            size_ += is_new;
        }
    }
    for (const kafka::fetch::ForgottenTopic& topic : request.forgotten) {
        const auto known = topics_.find(key_of(topic));
        if (known == topics_.end()) continue;
        for (const int32_t index : topic.partitions)
            size_ -= known->second.erase(index);
        if (known->second.empty()) topics_.erase(known);
    }
    parts_.session_partitions += size_ - before;
}

std::vector<kafka::fetch::AskedTopic> FetchSession::all_topics() const {
    std::vector<std::pair<const Key*, const Partition*>> order;
    order.reserve(size_);
    for (const auto& [key, partitions] : topics_)
        for (const auto& [index, partition] : partitions)
            order.emplace_back(&key, &partition);
    std::ranges::sort(order, {}, [](const auto& one) {
        return std::tie(one.second->served_at, *one.first, one.second->asked.index);
    });
    std::vector<kafka::fetch::AskedTopic> all;
    for (const Key* last = nullptr; const auto& [key, partition] : order) {
        if (std::exchange(last, key) != key) all.push_back({key->second, key->first});
        all.back().partitions.push_back(partition->asked);
    }
    return all;
}

void FetchSession::end_fetch(kafka::fetch::Response& response) {
    const bool is_first = ++fetches_ == 1;
    for (kafka::fetch::Topic& topic : response.topics) {
        const auto partitions = topics_.find(key_of(topic));
        if (partitions == topics_.end()) continue;
        std::erase_if(topic.partitions, [&](const kafka::fetch::Partition& now) {
            const auto known = partitions->second.find(now.index);
            if (known == partitions->second.end()) return false;
            if (!now.records.empty()) known->second.served_at = fetches_;
            const std::tuple offsets{now.end_offset, now.stable_offset, now.start_offset};
            return std::exchange(known->second.told, offsets) == offsets && !is_first &&
                   now.code == Code::None && now.records.empty();
        });
    }
    std::erase_if(response.topics, [](const auto& topic) { return topic.partitions.empty(); });
}

}  // namespace asterias::edge_kafka
