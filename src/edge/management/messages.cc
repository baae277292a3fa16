// Publishing a message and getting messages over HTTP, which RabbitMQ offers for troubleshooting.
#include "base/ascii.h"
#include "edge/management/handlers.h"
#include "edge/management/limits.def"

namespace asterias::edge_management {
namespace {

struct Getting {
    uint64_t count = 0, truncate = 0;
    bool requeues = false, rejects = false, wants_base64 = false;
};

Checked<Getting> getting_in(const json::Value& body) {
    TRY(require(body, {"count", "ackmode", "encoding"}));
    const auto count = to_number(body.string("count"));
    const std::string mode = body.string("ackmode"), encoding = body.string("encoding");
    if (!count) return bad_request("count must be a whole number");
    if (encoding != "auto" && encoding != "base64")
        return bad_request("encoding takes auto or base64");
    const bool requeues = mode == "ack_requeue_true" || mode == "reject_requeue_true";
    if (!requeues && mode != "ack_requeue_false" && mode != "reject_requeue_false")
        return bad_request(
            "ackmode takes ack_requeue_true, ack_requeue_false, reject_requeue_true or "
            "reject_requeue_false");
    return Getting{*count, to_number(body.string("truncate")).value_or(UINT64_MAX), requeues,
                   mode == "reject_requeue_false", encoding == "base64"};
}

json::Object message_row(const api::QueueMessage& message, const Getting& getting, int64_t left) {
    const std::string_view payload = message.body.view().substr(0, getting.truncate);
    json::Object row;
    row.add("payload_bytes", message.body.size()).add("redelivered", message.deliveries > 1);
    row.add("exchange", message.exchange.view()).add("routing_key", message.routing_key.view());
    row.add("message_count", std::max<int64_t>(left, 0));
    row.add("properties", json::Raw{message.properties.view()});
    if (!getting.wants_base64 && json::is_utf8(payload))
        row.add("payload", payload).add("payload_encoding", "string");
    else
        row.add("payload", json::to_base64(payload)).add("payload_encoding", "base64");
    return row;
}

// A message that cannot be settled returns to its queue when its lease ends. The client still gets
// the answer, because the other messages may be gone from the queue.
port::Task<> settle(Visit& visit, std::vector<resp::Request> commands) {
    for (std::span rest(commands); !rest.empty();) {
        const auto some = rest.first(std::min(rest.size(), Visit::kAtOnce));
        rest = rest.subspan(some.size());
        co_await visit.run_all(some);
    }
}

}  // namespace

Job<Response> publish_message(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    CO_TRY(require(body, {"routing_key", "properties", "payload", "payload_encoding"}));
    const std::string encoding = body.string("payload_encoding");
    if (encoding != "string" && encoding != "base64")
        co_return bad_request("payload_encoding takes string or base64");
    if (body["payload"].kind != json::Value::Kind::String)
        co_return bad_request("payload_not_string");
    const Bytes& given = body["payload"].text;
    const auto payload = encoding == "string" ? given.str() : json::from_base64(given.view());
    if (!payload) co_return bad_request("the payload is not valid base64");
    const api::ExchangePublish command{.exchange = visit.full_name(exchange_in(visit.names[0])),
                                       .routing_key = body.string("routing_key"),
                                       .body = *payload,
                                       .properties = table_in(body, "properties")};
    const kv::Reply queues = CO_TRY(co_await visit.run(command));
    Response response =
        edge_http::json_response(json::Object().add("routed", queues.integer > 0).text());
    response.took_effect = true;
    co_return response;
}

// The messages are leased until all have been taken, so that none is returned twice.
Job<Response> get_messages(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    const Getting getting = CO_TRY(getting_in(body));
    const std::string name = visit.full_name(visit.names[0]);
    const kv::Reply info = CO_TRY(co_await visit.read(api::QueueInfo{name}));
    const auto queue = kv::from_reply<api::QueueDetails>(info);
    // Without a place for dead letters, RabbitMQ drops a rejected message.
    const bool buries = getting.rejects && (queue.dead_letter_queue || queue.dead_letter_exchange);
    json::Array rows;
    std::vector<resp::Request> endings;
    for (size_t bytes = 0; endings.size() < getting.count && bytes < kGetBytesMax;) {
        const uint64_t count = std::min<uint64_t>(getting.count - endings.size(), Visit::kAtOnce);
        const api::QueueTake take{
            .queue = name, .count = count, .lease = Duration(seconds(60)), .is_amqp = true};
        const Checked<kv::Reply> taken = co_await visit.run(take);
        if (!taken && endings.empty()) co_return std::unexpected(taken.error());
        if (!taken || taken->items.empty()) break;
        for (const kv::Reply& item : taken->items) {
            const auto message = kv::from_reply<api::QueueMessage>(item);
            const std::string receipt = message.receipt.value_or(Bytes()).str();
            if (getting.requeues)
                endings.push_back(
                    api::QueueNack{.queue = name, .receipt = receipt, .is_untried = true});
            else if (buries)
                endings.push_back(
                    api::QueueNack{.queue = name, .receipt = receipt, .is_dead = true});
            else
                endings.push_back(api::QueueAck{name, receipt});
            const int64_t left = static_cast<int64_t>(queue.ready) - std::ssize(endings);
            rows.add(message_row(message, getting, left));
            bytes += item.content_bytes();
            if (visit.is_tired()) co_await visit.rest();
        }
    }
    co_await settle(visit, std::move(endings));
    Response response = edge_http::json_response(std::move(rows).text());
    response.took_effect = !getting.requeues;
    co_return response;
}

}  // namespace asterias::edge_management
