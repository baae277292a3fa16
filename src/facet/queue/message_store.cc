#include "facet/queue/message_store.h"

#include <algorithm>

namespace asterias::queue {
namespace {

constexpr size_t kEmbeddedBytesMax = 1024;
constexpr size_t kInlineCopiesBytesMax = 4096, kAlwaysInlineBytes = 64;
constexpr size_t kFrontStepMax = 128;
constexpr size_t kSweptPerUnit = 2;  // of the budget
constexpr size_t kRankAt = 13;       // in the key of a stored message

// The record is the message, or begins with it.
void place(Store& store, const Queue& queue, uint16_t rank, const Message& message,
           const auto& record) {
    const std::string key = queue.shelf(rank, message.position);
    if (message.timer_ms) store.set_timer(message.timer_ms, key);
    queue.state.bytes += message.body_bytes;
    store.put(key, encode(record, message.bytes_expected()));
}

void count_delayed(const Queue& queue, Message& message, int64_t until_ms) {
    ++queue.state.delayed;
    queue.state.delayed_bytes += message.body_bytes;
    message.timer_ms = until_ms;
}

std::vector<kv::Pair> read_lane(Store& store, const Queue& queue, const Lane& lane, size_t count) {
    return store.range(queue.shelf(lane.rank, lane.first), queue.shelf(lane.rank, lane.last + 1),
                       std::min<uint64_t>(count, lane.count));
}

}  // namespace

void attach_content(Store& store, Message& message, Content content, size_t copies) {
    message.body_bytes = content.body.size();
    if (const size_t bytes = content.bytes();
        bytes <= kAlwaysInlineBytes ||
        (bytes <= kEmbeddedBytesMax && bytes * copies <= kInlineCopiesBytesMax)) {
        message.content = std::move(content);
        return;
    }
    message.apart = store.next_number();
    store.put(key_of(Kind::Content, message.apart), encode(content, content.bytes() + 16));
    share_content(store, message, copies);
}

void share_content(Store& store, Message& message, size_t copies) {
    if (copies == 0) return release_content(store, message);
    if (!message.apart || copies == 1) return;
    const std::string key = key_of(Kind::Sharers, message.apart);
    const auto before = message.is_shared ? store.get_as<Number>(key) : std::nullopt;
    store.put(key, encode(Number{before.value_or(Number{1}).value + copies - 1}));
    message.is_shared = true;
}

void release_content(Store& store, const Message& message) {
    if (!message.apart) return;
    const std::string key = key_of(Kind::Sharers, message.apart);
    const auto sharers = message.is_shared ? store.get_as<Number>(key) : std::nullopt;
    if (!sharers)
        store.remove(key_of(Kind::Content, message.apart));
    else if (sharers->value == 2)
        store.remove(key);
    else
        store.put(key, encode(Number{sharers->value - 1}));
}

void load_content(Store& store, Message& message) {
    if (!message.apart) return;
    auto content = store.get_as<Content>(key_of(Kind::Content, message.apart));
    CHECK(content.has_value(), "the content of a message exists");
    message.content = std::move(*content);
}

void shelve(Store& store, const Queue& queue, Message message) {
    const uint16_t rank = rank_of(message);
    std::vector<Lane>& lanes = queue.state.lanes;
    auto lane = std::ranges::lower_bound(lanes, rank, {}, &Lane::rank);
    if (lane == lanes.end() || lane->rank != rank)
        lane = lanes.insert(lane, {rank, 0, message.position, message.position});
    ++lane->count;
    lane->first = std::min(lane->first, message.position);
    lane->last = std::max(lane->last, message.position);
    ++queue.state.ready;
    message.timer_ms = message.expires_ms ? std::max(message.expires_ms, store.now()) : 0;
    place(store, queue, rank, message, message);
}

void shelve_until(Store& store, const Queue& queue, Message message, int64_t at_ms) {
    count_delayed(queue, message, at_ms);
    place(store, queue, kDelayedRank, message, message);
}

void shelve_dead(Store& store, const Queue& queue, StoredMessage letter) {
    ++queue.state.unrouted;
    count_delayed(queue, letter.message, store.now() + static_cast<int64_t>(letter.pause_ms));
    place(store, queue, kDelayedRank, letter.message, letter);
}

void unshelve(Store& store, const Queue* queue, std::string_view key, Message& message) {
    store.remove(key);
    if (message.timer_ms) store.clear_timer(std::exchange(message.timer_ms, 0), key);
    if (!queue) return;
    State& state = queue->state;
    state.bytes -= message.body_bytes;
    const auto rank = number_at<uint16_t>(key, kRankAt);
    if (rank == kDelayedRank) {
        --state.delayed;
        state.delayed_bytes -= message.body_bytes;
        return;
    }
    const auto lane = std::ranges::find(state.lanes, rank, &Lane::rank);
    CHECK(lane != state.lanes.end(), "a ready message is in a lane");
    --state.ready;
    if (--lane->count == 0) state.lanes.erase(lane);
}

void tighten_lane(Store& store, const Queue& queue, uint16_t rank) {
    const auto lane = std::ranges::find(queue.state.lanes, rank, &Lane::rank);
    if (lane == queue.state.lanes.end()) return;
    for (const kv::Pair& pair : read_lane(store, queue, *lane, 1))
        lane->first = number_at(pair.key.view(), kRankAt + sizeof rank);
}

const Message& Front::peek() {
    if (!ahead_.empty()) return ahead_.front().second;
    const std::vector<Lane>& lanes = queue_.state.lanes;
    CHECK(!lanes.empty(), "a queue with ready messages has a lane");
    const Lane* lane = end_ == End::HighestPriority ? &lanes.front() : &lanes.back();
    // The messages that have returned are the older ones of their priority.
    if (lane != &lanes.front() && lane[-1].rank / 2 == lane->rank / 2) --lane;
    for (const kv::Pair& pair : read_lane(store_, queue_, *lane, step_))
        ahead_.emplace_back(pair.key, decoded<Message>(pair.value));
    CHECK(!ahead_.empty(), "a lane has the messages that it counts");
    step_ = std::min(4 * step_, kFrontStepMax);
    return ahead_.front().second;
}

Message Front::pop() {
    peek();
    auto [key, message] = std::move(ahead_.front());
    ahead_.pop_front();
    const auto lane = std::ranges::find(queue_.state.lanes, rank_of(message), &Lane::rank);
    if (lane != queue_.state.lanes.end()) lane->first = message.position + 1;
    unshelve(store_, &queue_, key.view(), message);
    return std::move(message);
}

std::vector<Message> waiting_messages(Store& store, const Queue& queue, size_t count) {
    std::vector<Lane> lanes = queue.state.lanes;
    lanes.push_back({kDelayedRank, queue.state.delayed, 0, store.head.last_number});
    std::vector<Message> messages;
    for (const Lane& lane : lanes)
        for (const kv::Pair& pair : read_lane(store, queue, lane, count - messages.size()))
            messages.push_back(decoded<Message>(pair.value));
    return messages;
}

int64_t oldest_age_ms(Store& store, const Queue& queue) {
    int64_t since_ms = store.now();
    for (const Lane& lane : queue.state.lanes)
        for (const kv::Pair& pair : read_lane(store, queue, lane, 1))
            since_ms = std::min(since_ms, decoded<Message>(pair.value).since_ms);
    return store.now() - since_ms;
}

uint64_t purge(Store& store, const Queue& queue) {
    State& state = queue.state;
    const uint64_t messages = state.ready + state.delayed;
    if (messages == 0) return 0;
    store.want(BackgroundTask::Sweep, key_of(Kind::MessageStore, queue.id, state.generation++));
    state.lanes.clear();
    state.ready = state.delayed = state.unrouted = state.bytes = state.delayed_bytes = 0;
    return messages;
}

std::optional<std::string> sweep(Store& store, std::string_view subject, std::string_view from) {
    const size_t limit = store.budget * kSweptPerUnit;
    const std::vector<kv::Pair> found = store.with_prefix(subject, limit, from);
    for (const auto& [key, value] : found) {
        auto message = decoded<Message>(value);
        unshelve(store, nullptr, key.view(), message);
        release_content(store, message);
    }
    store.spend(found.size() / kSweptPerUnit);
    return found.size() < limit ? std::nullopt : std::optional(found.back().key.str());
}

}  // namespace asterias::queue
