#include "sim/world/topics/clients.h"

#include <array>

#include "sim/world/topics/epoch_member.h"

namespace asterias::sim {

// The producers of the Kafka port.
class Producing : protected KafkaClient {
public:
    using KafkaClient::KafkaClient;

protected:
    // `then` is called if it has a new producer or epoch.
    void init(std::string_view transactional_id, std::function<void()> then);
    Batch draw(int32_t partition, std::optional<size_t> transaction);
    void finish() { books_.producers_done += !std::exchange(is_done_, true); }

    const uint64_t number_ = ++books_.producers;
    records::Producer producer_;

private:
    std::array<int32_t, kSimPartitions> sequences_{};
    bool is_done_ = false;
};

// It has up to five batches under way for each partition, and repeats them until they are stored.
class IdempotentProducer final : private Producing {
public:
    using Producing::Producing;

private:
    void work() override;

    std::array<std::deque<Batch>, kSimPartitions> windows_;
};

// It commits, aborts and abandons transactions. Each commits its own number as an offset, so the
// offset tells whether an unanswered commit has happened.
class TransactionalProducer final : private Producing {
public:
    using Producing::Producing;

private:
    enum class Next : uint8_t { Init, Recall, Begin, Add, Produce, AddOffsets, Offset, End, Rest };

    void work() override;
    void recall();
    void begin_transaction();
    void send_batch();
    void end_transaction();
    void abandon();
    template <typename Request>
    void call(Request request, std::function<void()> then);
    bool goes_on(Code code, std::string_view what, std::initializer_list<Code> expected = {});

    const std::string id_ = "writer" + std::to_string(number_);
    Next next_ = Next::Init;
    size_t transaction_ = 0;
    std::optional<size_t> in_doubt_;
    int64_t last_committed_ = -1;
    std::deque<Batch> batches_;  // the first is the next to add and send
    bool commits_ = false;
    Duration rests_until_{};
    // A request that the coordinator cannot tell from a later one may still be on its way. The
    // protocol cannot keep it out of the next transaction, so that gets a new epoch.
    uint64_t strays_ = 0;
    uint64_t known_connection_ = 0;  // the last one that the coordinator has answered on
};

// The consumers of the Kafka port.

// A member of the one consumer group. It reads its partitions from their committed offsets, and
// commits how far it has come.
class GroupMember final : private KafkaClient {
public:
    using KafkaClient::KafkaClient;

private:
    enum class Next : uint8_t { Join, Sync, Read };

    void work() override;
    void join();
    void sync();
    void read_on(int32_t partition, std::optional<int64_t>& position);
    void commit(int32_t partition, int64_t offset);
    void leave();
    bool stays(Code code, std::string_view what);

    Next next_ = Next::Join;
    std::string id_, leader_;
    int32_t generation_ = -1;
    std::vector<kafka::join_group::Member> members_;  // if it leads
    std::map<int32_t, std::optional<int64_t>> positions_;
};

// Once all producers are done, it reads each partition to its end into the log of the history.
class LogAuditor final : private KafkaClient {
public:
    using KafkaClient::KafkaClient;

private:
    void work() override;

    int64_t position_ = 0;
};

namespace {

constexpr size_t kBatchesUnderWay = 5;
constexpr int32_t kTransactionMs = 3000;

constexpr const char* kReadersGroup = "readers";
constexpr int32_t kMemberSessionMs = 4000, kRoundMs = 3000;

}  // namespace

void Producing::init(std::string_view transactional_id, std::function<void()> then) {
    kafka::init_producer_id::Request request{.timeout_ms = kTransactionMs};
    if (!transactional_id.empty()) request.transactional_id = transactional_id;
    ask(3, std::move(request), [this, done = std::move(then)](const auto& response) {
        if (!succeeds(response.code, "InitProducerId")) return;
        producer_ = {response.producer_id, response.producer_epoch};
        sequences_ = {};
        done();
    });
}

KafkaClient::Batch Producing::draw(int32_t partition, std::optional<size_t> transaction) {
    return draw_batch({number_, partition, transaction}, producer_, sequences_.at(partition));
}

void IdempotentProducer::work() {
    if (producer_.id < 0) return init({}, [] {});
    for (int32_t partition = 0; partition < books_.partitions; ++partition) {
        std::deque<Batch>& window = windows_.at(partition);
        while (!window.empty() && window.front().is_acknowledged)
            window.pop_front();
        while (!books_.seen.stopping && window.size() < kBatchesUnderWay && prng_.chance(0.1))
            window.push_back(draw(partition, {}));
        for (Batch& batch : window) {
            if (batch.is_acknowledged) continue;
            // Only a batch behind one that has failed may be out of order.
            produce(batch, {}, [this, is_first = &batch == &window.front()](Code code) {
                succeeds(code, "Produce", {is_first ? Code::None : Code::OutOfOrderSequenceNumber});
            });
        }
    }
    if (books_.seen.stopping && std::ranges::all_of(windows_, &std::deque<Batch>::empty)) finish();
}

bool TransactionalProducer::goes_on(Code code, std::string_view what,
                                    std::initializer_list<Code> expected) {
    if (code != Code::InvalidProducerEpoch && std::ranges::count(expected, code) == 0)
        return succeeds(code, what);
    ++books_.sites["topics.fenced"];
    next_ = Next::Init;
    return false;
}

template <typename Request>
void TransactionalProducer::call(Request request, std::function<void()> then) {
    request.transactional_id = id_;
    request.producer_id = producer_.id;
    request.producer_epoch = producer_.epoch;
    constexpr bool kIsOffset = Request::kKey == kafka::ApiKey::TxnOffsetCommit;
    const bool may_stray = known_connection_ != connections_ || kIsOffset;
    strays_ += may_stray;
    ask(3, std::move(request), [this, may_stray, done = std::move(then)](const auto& response) {
        if (!goes_on(code_of(response), kafka::find_api(Request::kKey)->name,
                     {Code::ProducerFenced}))
            return;
        strays_ -= may_stray;
        if (!kIsOffset) known_connection_ = connections_;
        done();
    });
}

void TransactionalProducer::recall() {
    fetch_offset(id_, 0, [this](int64_t offset) {
        if (const auto doubted = std::exchange(in_doubt_, std::nullopt)) {
            const bool has_committed = offset == static_cast<int64_t>(*doubted);
            books_.history.transactions[*doubted] =
                has_committed ? TopicHistory::Fate::Committed : TopicHistory::Fate::Aborted;
            if (has_committed) last_committed_ = offset;
        }
        if (offset != last_committed_)
            breaches_.push_back(id_ + " has committed the offset " +
                                std::to_string(last_committed_) + " in a transaction, and reads " +
                                std::to_string(offset));
        next_ = Next::Begin;
    });
}

void TransactionalProducer::begin_transaction() {
    if (books_.seen.stopping) return finish();
    transaction_ = books_.history.transactions.size();
    books_.history.transactions.push_back(TopicHistory::Fate::Aborted);
    batches_.clear();
    for (uint64_t left = prng_.between(1, 4); left > 0; --left)
        batches_.push_back(
            draw(static_cast<int32_t>(prng_.below(books_.partitions)), transaction_));
    commits_ = prng_.chance(0.75);
    next_ = Next::Add;
}

// A timeout may have ended the transaction in the partition before the epoch has reached it.
void TransactionalProducer::send_batch() {
    produce(batches_.front(), id_, [this](Code code) {
        if (!goes_on(code, "Produce", {Code::InvalidTxnState})) return;
        batches_.pop_front();
        next_ = batches_.empty() ? Next::AddOffsets : Next::Add;
        if (prng_.chance(books_.seen.stopping ? 0.5 : 0.03)) abandon();
    });
}

// The next epoch ends the transaction, or else its timeout.
void TransactionalProducer::abandon() {
    ++books_.sites["topics.abandoned"];
    rests_until_ = books_.seen.now() + milliseconds(prng_.chance(0.7) ? 0 : kTransactionMs + 500);
    next_ = Next::Rest;
}

void TransactionalProducer::end_transaction() {
    if (commits_) {
        books_.history.transactions[transaction_] = TopicHistory::Fate::Unknown;
        in_doubt_ = transaction_;
    }
    call(kafka::end_txn::Request{.commits = commits_}, [this] {
        ++books_.sites[commits_ ? "topics.committed" : "topics.aborted"];
        if (std::exchange(in_doubt_, std::nullopt)) {
            books_.history.transactions[transaction_] = TopicHistory::Fate::Committed;
            last_committed_ = static_cast<int64_t>(transaction_);
        }
        next_ = strays_ > 0 ? Next::Init : Next::Recall;
    });
}

void TransactionalProducer::work() {
    const std::string topic(kSimTopic);
    switch (next_) {
        case Next::Init:
            return init(id_, [this] {
                strays_ = 0;
                known_connection_ = connections_;
                next_ = Next::Recall;
            });
        case Next::Recall:
            return recall();
        case Next::Begin:
            return begin_transaction();
        case Next::Add:
            return call(
                kafka::add_partitions_to_txn::Request{
                    .topics = {{topic, {batches_.front().partition}}}},
                [this] { next_ = Next::Produce; });
        case Next::Produce:
            return send_batch();
        case Next::AddOffsets:
            return call(kafka::add_offsets_to_txn::Request{.group = id_},
                        [this] { next_ = Next::Offset; });
        case Next::Offset:
            return call(
                kafka::txn_offset_commit::Request{
                    .group = id_, .topics = {{topic, {{0, static_cast<int64_t>(transaction_)}}}}},
                [this] { next_ = Next::End; });
        case Next::End:
            return end_transaction();
        case Next::Rest:
            if (books_.seen.stopping) return finish();
            if (books_.seen.now() >= rests_until_) next_ = Next::Init;
    }
}

bool GroupMember::stays(Code code, std::string_view what) {
    if (code == Code::UnknownMemberId) id_.clear();
    if (code != Code::UnknownMemberId && code != Code::IllegalGeneration &&
        code != Code::RebalanceInProgress)
        return succeeds(code, what);
    next_ = Next::Join;
    return false;
}

void GroupMember::join() {
    ask(9,
        kafka::join_group::Request{
            kReadersGroup, kMemberSessionMs, kRoundMs, id_, {}, "sim", {{"turns"}}},
        [this](kafka::join_group::Response joined) {
            generation_ = joined.generation;
            leader_ = std::move(joined.leader);
            id_ = std::move(joined.member);
            members_ = std::move(joined.members);
            if (joined.code != Code::MemberIdRequired && stays(joined.code, "JoinGroup"))
                next_ = Next::Sync;
        });
}

// A share has one byte for each of its partitions.
void GroupMember::sync() {
    kafka::sync_group::Request request{kReadersGroup, generation_, id_};
    for (size_t member = 0; member < members_.size(); ++member) {
        std::string share;
        for (int32_t partition = 0; partition < kSimPartitions; ++partition)
            if (static_cast<size_t>(partition + generation_) % members_.size() == member)
                share += static_cast<char>(partition);
        request.shares.push_back({members_[member].id, Bytes::copy(share)});
    }
    ask(5, std::move(request), [this](const auto& response) {
        if (!stays(response.code, "SyncGroup")) return;
        ++books_.sites["topics.assigned"];
        positions_.clear();
        const Bytes& share = response.assignment;
        for (size_t i = 0; i < share.size(); ++i) {
            positions_[share[i]];
            if (books_.owners.try_emplace({leader_, generation_, share[i]}, id_).first->second !=
                id_)
                breaches_.emplace_back("two members have a partition in one generation");
        }
        next_ = Next::Read;
    });
}

void GroupMember::commit(int32_t partition, int64_t offset) {
    books_.offered.emplace(partition, offset);
    kafka::offset_commit::Request request{kReadersGroup, generation_, id_};
    request.topics = {{std::string(kSimTopic), {}, {{partition, offset}}}};
    ask(9, std::move(request), [this, partition, offset](const auto& response) {
        if (stays(code_of(response), "OffsetCommit")) books_.committed.emplace(partition, offset);
    });
}

void GroupMember::read_on(int32_t partition, std::optional<int64_t>& position) {
    if (!position)
        return fetch_offset(kReadersGroup, partition, [this, partition, &position](int64_t offset) {
            if (offset != -1 && !books_.offered.contains({partition, offset}))
                breaches_.emplace_back("the group has an offset that no member has committed");
            position = std::max<int64_t>(offset, 0);
        });
    if (!books_.committed.contains({partition, *position}) && prng_.chance(0.3))
        commit(partition, *position);
    fetch(partition, *position, [this, &position](Fetched fetched) {
        if (std::exchange(*position, fetched.reading.until) != fetched.reading.until)
            books_.history.readings.push_back(std::move(fetched.reading));
    });
}

void GroupMember::leave() {
    next_ = Next::Join;
    ask(2, kafka::leave_group::Request{kReadersGroup, std::exchange(id_, {})},
        [this](const auto& response) { stays(response.code, "LeaveGroup"); });
}

void GroupMember::work() {
    if (next_ == Next::Join) return join();
    if (next_ == Next::Sync) return sync();
    if (!books_.seen.stopping && prng_.chance(0.005)) return leave();
    if (prng_.chance(0.3))
        ask(4, kafka::heartbeat::Request{kReadersGroup, generation_, id_},
            [this](const auto& response) { stays(response.code, "Heartbeat"); });
    if (positions_.empty()) return;
    auto& [partition, position] =
        *std::next(positions_.begin(), static_cast<ptrdiff_t>(prng_.below(positions_.size())));
    if (partition < books_.partitions) read_on(partition, position);
}

void LogAuditor::work() {
    const auto partition = static_cast<int32_t>(books_.ends.size());
    if (books_.producers_done < books_.producers || partition == books_.partitions) return;
    fetch(partition, position_, [this, partition](Fetched fetched) {
        books_.history.log[partition].merge(fetched.reading.records);
        position_ = fetched.reading.until;
        if (position_ == fetched.end) books_.ends.push_back(std::exchange(position_, 0));
    });
}

template <typename Role>
void TopicClients::add(Cluster& cluster) {
    cluster.add_client<Role>("k" + std::to_string(++machines_),
                             cluster.addresses(&Machine::kafka_door), books_);
}

void TopicClients::start(Cluster& cluster, uint64_t each) {
    if (cluster.sizes().nodes_change) books_.partitions = kSimPartitions / 2;
    for (uint64_t i = 0; i < each; ++i) {
        add<IdempotentProducer>(cluster);
        add<TransactionalProducer>(cluster);
        add<GroupMember>(cluster);
    }
    add<LogAuditor>(cluster);
    for (uint64_t i = 0; i <= each; ++i)
        add<EpochMember>(cluster);
}

std::string TopicClients::missing() const {
    if (books_.producers_done < books_.producers)
        return "a producer of the Kafka port cannot finish";
    if (!has_log())
        return "partition " + std::to_string(books_.ends.size()) +
               " cannot be read to its end; a transaction may hang";
    for (int32_t partition = 0; partition < kSimPartitions; ++partition)
        if (books_.committed.lower_bound({partition, books_.ends[partition]}) ==
            books_.committed.lower_bound({partition + 1, 0}))
            return "the group does not commit the end of partition " + std::to_string(partition);
    for (int32_t partition = 0; partition < kSimPartitions; ++partition)
        if (!books_.calm_since || !books_.ownership.is_owned_since(partition, *books_.calm_since))
            return "partition " + std::to_string(partition) + " gets no owner";
    return {};
}

}  // namespace asterias::sim
