// The worker that moves the messages of MQTT feeds, while this node leads @mqtt. One transaction
// puts the first messages of a feed into its queue or topic, and removes them from the feed. It
// fails if they are no longer the first, so each moves once, even if two nodes try.
#include "edge/mqtt/gateway_lease.h"
#include "edge/shared/worker.h"
#include "facet/queue/api.h"
#include "facet/topic_commands/api.h"
#include "proto/trace/context.h"
#include "wire/json/writer.h"

namespace asterias::edge_mqtt {
namespace {

constexpr Duration kLeadLook = milliseconds(500);
constexpr uint64_t kFedAtOnce = 128;

resp::Request untraced_request_for(const mqtt::Feed& feed, const mqtt::Message& message) {
    if (feed.queue.empty())
        return api::TopicAppend{
            .topic = feed.topic, .value = message.payload, .key = message.topic};
    return api::QueuePut{.queue = feed.queue,
                         .body = message.payload,
                         .headers = json::Object().add("mqtt-topic", message.topic.view()).text()};
}

resp::Request request_for(const mqtt::Feed& feed, const mqtt::Message& message) {
    resp::Request request = untraced_request_for(feed, message);
    const auto properties = mqtt::user_properties(message);
    trace::HeaderReader reader;
    for (const auto& [name, value] : properties)
        reader.add(name.view(), value.view());
    const auto context = reader.context();
    if (context && trace::carrier_of(request) != trace::Carrier::None)
        trace::add_context(request, *context, trace::AddedBy::Node);
    return request;
}

class Feeder final : public edge::NotifiedWorker {
public:
    explicit Feeder(edge::Gateway& gateway)
        : NotifiedWorker(gateway, notification_keys_of(mqtt::kFeeder)), timer_(gateway.shard) {}

private:
    struct Pump {
        mqtt::Feed feed;
        bool has_more = true, is_moving = false;
        uint64_t at_once = kFedAtOnce;  // batch size; 1 after an error, to isolate a bad message
        Instant rests_until{};
    };

    void on_notification() override {
        was_rung_ = true;
        for (auto& [session, pump] : pumps_)
            pump.has_more = true;
        timer_.start(Duration(), [this] { look(); });
    }

    void look() {
        if (!has_keyspace() || is_reading_) return;
        if (was_rung_ || !pumps_.empty()) timer_.start(kLeadLook, [this] { look(); });
        if (!leads() && !pumps_.empty()) return;
        mqtt::Fetch fetch{mqtt::kFeeder, version_};
        for (auto& [session, pump] : pumps_)
            if (!pump.is_moving && pump.rests_until <= gateway_.now() &&
                std::exchange(pump.has_more, false))
                fetch.wants.push_back({session, session, 0, pump.at_once});
        if (!std::exchange(was_rung_, false) && fetch.wants.empty()) return;
        is_reading_ = true;
        if (!command_stream_) command_stream_.emplace(gateway_);
        command_stream_->run(command_of(mqtt::Call::Fetch, fetch),
                             std::bind_front(&Feeder::on_read, this, fetch.wants));
    }

    void on_read(const std::vector<mqtt::Want>& wants, const kv::Reply& reply) {
        is_reading_ = false;
        const auto read = kv::answer_in<mqtt::Pages>(reply);
        for (size_t i = 0; i < wants.size(); ++i) {
            Pump& pump = pumps_.at(wants[i].session);
            if (!read || read->feeds || i >= read->pages.size())
                pump.has_more = true;
            else
                move(pump, read->pages[i]);
        }
        if (read && read->feeds) {
            version_ = read->feeds->version;
            pumps_.clear();
            for (const mqtt::Feed& feed : read->feeds->all)
                pumps_.emplace(feed.session, Pump{feed});
        }
        was_rung_ |= !read;
        timer_.start(read ? Duration() : kLeadLook, [this] { look(); });
    }

    void move(Pump& pump, const mqtt::Page& page) {
        pump.has_more |= page.has_more;
        if (page.deliveries.empty()) return;
        pump.is_moving = true;
        const mqtt::Change confirm{.kind = mqtt::Change::Kind::Confirm,
                                   .feed = {.name = pump.feed.name, .session = pump.feed.session},
                                   .from = page.deliveries[0].number,
                                   .count = page.deliveries.size()};
        edge::Call call{.transaction = true,
                        .rider = command_of(mqtt::Call::Change, confirm),
                        .door = "mqtt",
                        .user = {edge::kDefaultUser}};
        for (const mqtt::Delivery& delivery : page.deliveries)
            if (delivery.state != mqtt::Delivery::State::Void)
                call.commands.push_back(request_for(pump.feed, delivery.message));
        if (call.commands.empty())
            return command_stream_->run(*call.rider,
                                        std::bind_front(&Feeder::on_fed, this, confirm));
        gateway_.run(std::move(call), [self = anchor_.weak(), confirm](const edge::Answer& answer) {
            if (self.get()) self.get()->on_fed(confirm, answer.reply);
        });
    }

    void on_fed(mqtt::Change change, const kv::Reply& reply) {
        const auto found = pumps_.find(change.feed.session);
        if (found == pumps_.end() || !has_keyspace()) return;
        Pump& pump = found->second;
        const bool has_failed = reply.kind == kv::Reply::Kind::Error;
        pump.is_moving = false;
        pump.has_more |= has_failed;
        pump.at_once = has_failed ? 1 : std::min(2 * pump.at_once, kFedAtOnce);
        timer_.start(Duration(), [this] { look(); });
        if (!has_failed) return pump.feed.trouble.clear();
        if (change.count > 1) return;
        pump.rests_until = gateway_.now() + kLeadLook;
        if (pump.feed.trouble == reply.text.view()) return;
        change.kind = mqtt::Change::Kind::NoteTrouble;
        change.feed.trouble = pump.feed.trouble = reply.text.str();
        command_stream_->run(command_of(mqtt::Call::Change, change), [](const kv::Reply&) {});
    }

    std::optional<CommandStream> command_stream_;
    uint64_t version_ = 0;
    std::map<uint64_t, Pump> pumps_;  // by session
    bool was_rung_ = false, is_reading_ = false;
    edge::Timer timer_;
    edge::Anchor<Feeder> anchor_{*this};
};

}  // namespace

std::unique_ptr<edge::Worker> make_feeder(edge::Gateway& gateway) {
    return std::make_unique<Feeder>(gateway);
}

}  // namespace asterias::edge_mqtt
