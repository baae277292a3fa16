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

json::Object message_row(const Fields& message, const Getting& getting, int64_t left) {
    const std::string_view whole = message.text("body"),
                           payload = whole.substr(0, getting.truncate);
    json::Object row;
    row.add("payload_bytes", whole.size()).add("redelivered", message.number("deliveries") > 1);
    row.add("exchange", message.text("exchange")).add("routing_key", message.text("routing_key"));
    row.add("message_count", std::max<int64_t>(left, 0))
        .add("properties", message.object("properties"));
    if (!getting.wants_base64 && json::is_utf8(payload))
        row.add("payload", payload).add("payload_encoding", "string");
    else
        row.add("payload", json::to_base64(payload)).add("payload_encoding", "base64");
    return row;
}

// A message that cannot be settled returns to its queue when its lease ends. The client still gets
// the answer, because the other messages may be gone from the queue.
port::Task<> settle(Visit& visit, const std::vector<Words>& commands) {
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
    auto payload = encoding == "string" ? given.str() : json::from_base64(given.view());
    if (!payload) co_return bad_request("the payload is not valid base64");
    Words command{"EXCHANGE.PUBLISH",
                  visit.full_name(exchange_in(visit.names[0])),
                  body.string("routing_key"),
                  "",
                  "PROPERTIES",
                  table_in(body, "properties")};
    command[3] = std::move(*payload);
    const kv::Reply queues = CO_TRY(co_await visit.run(std::move(command)));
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
    const kv::Reply info = CO_TRY(co_await visit.read({"QUEUE.INFO", name}));
    const Fields queue(info);
    // Without a place for dead letters, RabbitMQ drops a rejected message.
    const bool buries =
        getting.rejects && (queue.has("dead_letter_queue") || queue.has("dead_letter_exchange"));
    json::Array rows;
    std::vector<Words> endings;
    for (size_t bytes = 0; endings.size() < getting.count && bytes < kGetBytesMax;) {
        const uint64_t count = std::min<uint64_t>(getting.count - endings.size(), Visit::kAtOnce);
        const Checked<kv::Reply> taken = co_await visit.run(
            {"QUEUE.TAKE", name, "COUNT", std::to_string(count), "LEASE", "60000", "AMQP"});
        if (!taken && endings.empty()) co_return std::unexpected(taken.error());
        if (!taken || taken->items.empty()) break;
        for (const kv::Reply& item : taken->items) {
            const std::string receipt(Fields(item).text("receipt"));
            endings.push_back(getting.requeues ? Words{"QUEUE.NACK", name, receipt, "UNTRIED"}
                              : buries         ? Words{"QUEUE.NACK", name, receipt, "DEAD"}
                                               : Words{"QUEUE.ACK", name, receipt});
            rows.add(
                message_row(Fields(item), getting, queue.number("ready") - std::ssize(endings)));
            bytes += item.content_bytes();
            if (visit.is_tired()) co_await visit.rest();
        }
    }
    co_await settle(visit, endings);
    Response response = edge_http::json_response(std::move(rows).text());
    response.took_effect = !getting.requeues;
    co_return response;
}

}  // namespace asterias::edge_management
