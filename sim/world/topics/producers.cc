#include "sim/world/topics/producers.h"

namespace asterias::sim {
namespace {

constexpr size_t kBatchesUnderWay = 5;
constexpr int32_t kTransactionMs = 3000;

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

}  // namespace asterias::sim
