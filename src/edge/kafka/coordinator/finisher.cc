#include "edge/kafka/coordinator/finisher.h"

#include "base/mutant.h"
#include "edge/shared/gateway.h"
#include "port/scope.h"
#include "service/feed/channel.h"

namespace asterias::edge_kafka {
namespace {

bool is_failure(const kv::Reply& reply) { return reply.kind == kv::Reply::Kind::Error; }

// The store outlives the task.
port::Task<bool> mark_and_complete(Store& store, execute::StreamId stream,
                                   consumer::Decision decision) {
    const records::Producer producer{decision.producer.id, decision.producer.epoch};
    std::vector<kv::Command> markers;
    for (auto& [group, partitions] : by_log_group(decision.partitions))
        markers.push_back(topic::command_of(
            group, topic::End{std::move(partitions), producer, decision.number, decision.commits}));
    const auto replies = co_await store.run_all(std::move(markers), stream);
    if (std::ranges::any_of(replies, is_failure) && !MUTANT(kafka_complete_without_markers))
        co_return false;
    kv::Command complete = consumer::command_of(
        consumer::Complete{decision.transactional_id, producer.id, decision.number});
    const kv::Reply reply = co_await store.run(std::move(complete), stream);
    co_return !is_failure(reply);
}

class Finisher final : public edge::Door, private feed::Listener {
public:
    explicit Finisher(edge::Gateway& gateway)
        : gateway_(gateway), store_(gateway), scope_(gateway.shard) {}

    Result<void> listen() override {
        if (!gateway_.about.feed || gateway_.shard.id().value != 0) return {};
        const feed::Filter filter{feed::Filter::Kind::Key, Bytes::literal(consumer::kDecidedBell)};
        bell_.emplace(*gateway_.about.feed,
                      feed::Selection{.filter = filter, .facet = kv::Facet::Consumers},
                      static_cast<feed::Listener&>(*this));
        return {};
    }

    port::Task<> close() override {
        bell_.reset();
        store_.stop();
        co_await scope_.close();
    }

private:
    // The bell rings until all is done, so one that is missed costs only time.
    void on_event(KeyspaceId, const feed::Event&) override {
        is_called_ = true;
        if (scope_.active() == 0) scope_.spawn("kafka.finisher", finish_all());
    }

    port::Task<> finish_all() {
        const execute::StreamId stream = store_.new_stream();
        consumer::ReadDecided next{.is_behind = true};
        while (!next.transactional_id.empty() || std::exchange(is_called_, false)) {
            kv::Command command = consumer::command_of(next);
            const kv::Reply reply = co_await store_.run(std::move(command), stream);
            const auto found = consumer::result_of<consumer::ReadDecided>(reply);
            if (!found) co_return;
            next.transactional_id.clear();
            for (const consumer::Decision& decision : found->decisions) {
                co_await mark_and_complete(store_, stream, decision);
                next.transactional_id = decision.transactional_id;
            }
        }
    }

    edge::Gateway& gateway_;
    Store store_;
    std::optional<feed::Subscription> bell_;
    bool is_called_ = false;
    port::Scope scope_;
};

}  // namespace

std::map<kv::Facet, std::vector<topic::Partition>> by_log_group(
    const std::vector<consumer::Partition>& partitions) {
    std::map<kv::Facet, std::vector<topic::Partition>> groups;
    for (const consumer::Partition& one : partitions)
        groups[topic::group_of(one.topic, one.index)].push_back({one.topic, one.index});
    return groups;
}

port::Task<bool> finish_transaction(Store& store, execute::StreamId stream,
                                    std::string transactional_id) {
    kv::Command command = consumer::command_of(consumer::ReadDecided{std::move(transactional_id)});
    const kv::Reply reply = co_await store.run(std::move(command), stream);
    auto found = consumer::result_of<consumer::ReadDecided>(reply);
    if (!found || found->decisions.empty()) co_return found.has_value();
    co_return co_await mark_and_complete(store, stream, std::move(found->decisions[0]));
}

std::unique_ptr<edge::Door> make_finisher(edge::Gateway& gateway, edge::DoorOptions) {
    return std::make_unique<Finisher>(gateway);
}

}  // namespace asterias::edge_kafka
