// /v1/feed: the changes of a key, a prefix or a keyspace, as one page or as server-sent events.
// The first page of both is a call of ASTERIAS.FEED, so a wrong cursor has an HTTP status. A stream
// then goes on from the cursor of that page.
#include "edge/http/calls.h"
#include "edge/http/events.h"
#include "edge/http/limits.def"
#include "edge/shared/api.h"
#include "facet/rights/check.h"

namespace asterias::edge_http {
namespace {

constexpr size_t kStreamUnsentGoal = 32 * 1024;
constexpr Duration kStreamBeat = seconds(15), kStreamFirstLook = milliseconds(1),
                   kStreamLongestLook = milliseconds(250);
constexpr std::string_view kTooSlow =
    "SLOW this client has read nothing for 10 s while changes were waiting (feed-stall-max); "
    "connect again with the last cursor";

std::string change_text(const kv::Reply& event) {
    const Bytes cursor = kv::from_reply<api::FeedEvent>(event).cursor;
    return "id: " + cursor.str() + "\n" + event_text("change", json_of(event));
}

Bytes error_event(std::string_view why) {
    return Bytes::copy(event_text(
        "error",
        json::Object().add("code", why.substr(0, why.find(' '))).add("detail", why).text()));
}

bool may_read(const users::Rights& rules, const resp::Request& asked) {
    return !rights::check(rules, resp::command_spec(resp::CommandId::AsteriasFeed), asked);
}

class FeedStream final : public EventSource {
public:
    FeedStream(edge::Gateway& gateway, std::unique_ptr<feed::Reader> reader,
               const std::string& first, resp::Request asked)
        : gateway_(gateway),
          reader_(std::move(reader)),
          first_(Bytes::copy(first)),
          asked_(std::move(asked)),
          timer_(gateway.shard) {}

    void start(Viewer& viewer) override {
        viewer_ = &viewer;
        viewer.send_event(std::exchange(first_, {}));
        reader_->on_news = [this] { send_soon(); };
        progress_ = gateway_.now();
        send_soon();
    }

    bool is_within(const users::Rights& rules) const override { return may_read(rules, asked_); }

private:
    void send_soon() {
        if (std::exchange(has_turn_, true)) return;
        gateway_.readers.take_turn(
            [self = anchor_.weak()] { return self.get() ? self.get()->send() : 0; });
    }

    // Returns the number of bytes sent.
    size_t send() {
        has_turn_ = false;
        const Instant now = gateway_.now();
        const size_t unsent = viewer_->unsent();
        if (unsent < unsent_ || unsent < kStreamUnsentGoal) progress_ = now;
        std::string text;
        bool has_more = reader_->has_next();
        for (; has_more && unsent + text.size() < kStreamUnsentGoal; has_more = reader_->has_next())
            text += change_text(gateway_.readers.take_event(*reader_));
        if (!text.empty()) viewer_->send_event(Bytes::copy(text));
        unsent_ = viewer_->unsent();
        if (const auto gap = reader_->gap())
            end(edge::Readers::error_of(*gap));
        else if (!has_more)
            timer_.start(kStreamBeat, [this] { beat(); });
        else if (now - progress_ > seconds(kStreamStallSecondsMax))
            end(kTooSlow);
        else if (!text.empty())
            send_soon();
        else
            timer_.start(std::clamp(now - progress_, kStreamFirstLook, kStreamLongestLook),
                         [this] { send_soon(); });
        return text.size();
    }

    // Sends a heartbeat, since proxies close silent streams. It only advances the client's cursor.
    void beat() {
        if (!reader_->has_next())
            viewer_->send_event(
                Bytes::copy("id: " + gateway_.readers.cursor_of(*reader_) + "\n\n"));
        send_soon();
    }

    void end(std::string_view why) {
        has_turn_ = true;  // keeps the stream from being scheduled again
        timer_.cancel();
        viewer_->send_event(error_event(why));
        reader_.reset();
        viewer_->finish();
    }

    edge::Gateway& gateway_;
    std::unique_ptr<feed::Reader> reader_;
    Bytes first_;
    const resp::Request asked_;
    Viewer* viewer_ = nullptr;
    bool has_turn_ = false;
    size_t unsent_ = 0;  // the unsent bytes at the last check
    Instant progress_;   // when the client last read something, or had little to read
    edge::Timer timer_;
    edge::Anchor<FeedStream> anchor_{*this};
};

// The connection of a FarStream, or null once it has ended. Only its own shard dereferences it.
using FarConnection = std::shared_ptr<Viewer*>;

// Runs a FeedStream on the shard that reads its changes, for a connection on the shard `home`.
class FarViewer final : public edge::Readers::Guest, private Viewer {
public:
    FarViewer(edge::Gateway& keeper, uint64_t id, ShardId home, FarConnection connection)
        : gateway_(keeper), id_(id), home_(home), connection_(std::move(connection)) {}

    void start(const edge::FeedRequest& request, const std::string& first) {
        auto reader = gateway_.readers.open(request);
        if (reader)
            return stream_.emplace(gateway_, std::move(*reader), first, resp::Request())
                .start(*this);
        send_event(error_event(reader.error()));
        finish();
    }

private:
    // Returns the last known count and requests a new one, which the next poll will see.
    size_t unsent() const override {
        if (unsent_ > 0 && trips_ == 0) carry({});
        return unsent_;
    }
    void send_event(const Bytes& text) override { carry(text); }
    void finish() override {
        gateway_.about.visit({home_}, [connection = connection_](edge::Gateway&) {
            if (*connection) (*connection)->finish();
        });
    }

    // Sends `text` to the connection's shard, which reports back the number of unsent bytes.
    void carry(const Bytes& text) const {
        ++trips_;
        on_way_ += text.size();
        unsent_ += text.size();
        gateway_.about.visit({home_, gateway_.shard.id()},
                             [home = home_, id = id_, connection = connection_, text,
                              there = size_t{0}](edge::Gateway& gateway) mutable {
                                 if (gateway.shard.id() != home) {
                                     if (auto* self = gateway.readers.guest<FarViewer>(id))
                                         self->on_carried(text.size(), there);
                                 } else if (*connection) {
                                     if (!text.empty()) (*connection)->send_event(text);
                                     there = (*connection)->unsent();
                                 }
                             });
    }
    void on_carried(size_t bytes, size_t unsent_there) {
        --trips_;
        on_way_ -= bytes;
        unsent_ = on_way_ + unsent_there;
    }

    edge::Gateway& gateway_;
    const uint64_t id_;
    const ShardId home_;
    const FarConnection connection_;
    mutable size_t trips_ = 0, on_way_ = 0;
    mutable size_t unsent_ = 0;  // bytes in transit, or last reported unsent by the connection
    std::optional<FeedStream> stream_;
};

// The counterpart of a FarViewer on the connection's shard.
class FarStream final : public EventSource {
public:
    FarStream(edge::Gateway& gateway, edge::FeedRequest request, std::string first,
              resp::Request asked)
        : gateway_(gateway),
          request_(std::move(request)),
          first_(std::move(first)),
          asked_(std::move(asked)) {}
    ~FarStream() override {
        if (!std::exchange(*connection_, nullptr)) return;
        gateway_.readers.dismiss(keeper_, id_);
    }

    void start(Viewer& viewer) override {
        *connection_ = &viewer;
        gateway_.about.visit({keeper_}, [id = id_, home = gateway_.shard.id(),
                                         connection = connection_, request = request_,
                                         first = std::exchange(first_, {})](edge::Gateway& keeper) {
            auto guest = std::make_unique<FarViewer>(keeper, id, home, connection);
            guest->start(request, first);
            keeper.readers.guests[id] = std::move(guest);
        });
    }
    bool is_within(const users::Rights& rules) const override { return may_read(rules, asked_); }

private:
    edge::Gateway& gateway_;
    const edge::FeedRequest request_;
    std::string first_;
    const resp::Request asked_;
    const ShardId keeper_ = gateway_.readers.keeper_of(request_.selection);
    const uint64_t id_ = gateway_.readers.new_guest_id();
    const FarConnection connection_ = std::make_shared<Viewer*>();
};

// Builds the ASTERIAS.FEED command, or returns an error message.
std::expected<api::AsteriasFeed, std::string> feed_command(Request& request, bool streams) {
    auto& query = request.query;
    if (query.count("key") + query.count("prefix") + query.count("keyspace") != 1)
        return std::unexpected("ERR give one of key, prefix and keyspace; prefix= means all keys");
    const char* by = query.contains("key")      ? "key"
                     : query.contains("prefix") ? "prefix"
                                                : "keyspace";
    api::AsteriasFeed command{by, query[by]};
    command.cursor = request.header("last-event-id").value_or(query["cursor"]);
    if (!query["limit"].empty()) command.count = query["limit"];
    const auto wait = query["wait"].empty() ? 0 : http::number_of(query["wait"]);
    if (!wait || *wait > kFeedWaitSecondsMax)
        return std::unexpected(
            "ERR wait takes whole seconds from 0 to 3600 (feed-wait-max), not '" + query["wait"] +
            "'");
    if (*wait > 0 && !streams) command.block = *wait * 1000;
    return command;
}

Response stream_behind(const api::FeedPage& page, edge::Gateway& gateway, Request& request,
                       const api::AsteriasFeed& command) {
    const std::string began = command.cursor->bytes.str();
    resp::Request asked = command;
    using enum feed::Filter::Kind;
    auto& query = request.query;
    const bool is_key = query.contains("key");
    const edge::FeedRequest rest{
        {{is_key ? Key : Prefix, Bytes::copy(query[is_key ? "key" : "prefix"])}, query["keyspace"]},
        static_cast<uint16_t>(http::number_of(query["db"]).value_or(0)),
        page.cursor.str()};
    const std::vector<kv::Reply>& events = page.events.items;
    const std::string& cursor = events.empty() ? rest.cursor : began;
    const auto ready = json::Object().add("history", page.history);
    std::string first = "retry: 1000\n" + (cursor.empty() ? "" : "id: " + cursor + "\n") +
                        event_text("ready", ready.text());
    for (const kv::Reply& event : events)
        first += change_text(event);
    Response response{
        .type = "text/event-stream", .headers = "X-Accel-Buffering: no\r\n", .stream = true};
    if (gateway.readers.keeper_of(rest.selection) != gateway.shard.id()) {
        response.source =
            std::make_shared<FarStream>(gateway, rest, std::move(first), std::move(asked));
        return response;
    }
    auto reader = gateway.readers.open(rest);
    if (!reader) return response_of({.reply = edge::error_of(reader.error())});
    response.source =
        std::make_shared<FeedStream>(gateway, std::move(*reader), first, std::move(asked));
    return response;
}

}  // namespace

port::Task<Response> serve_feed(Calls& calls, Request& request) {
    if (auto refusal =
            check_query(request, {"key", "prefix", "keyspace", "db", "cursor", "limit", "wait"}))
        co_return std::move(*refusal);
    const bool streams =
        http::lower(request.header("accept").value_or("")).contains("text/event-stream");
    const auto command = feed_command(request, streams);
    if (!command) co_return problem(400, command.error());
    edge::Call call;
    call.commands.push_back(*command);
    const edge::Answer answer = co_await calls.run(request, std::move(call));
    if (answer.failed()) co_return response_of(answer);
    const auto page = kv::from_reply<api::FeedPage>(answer.reply);
    if (streams) co_return stream_behind(page, calls.gateway(), request, *command);
    const std::string events = json_of(page.events);
    co_return json_response(json::Object()
                                .add("cursor", page.cursor.view())
                                .add("history", page.history)
                                .add("events", json::Raw{events})
                                .text());
}

}  // namespace asterias::edge_http
