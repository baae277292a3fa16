// /v1/feed: the changes of a key, a prefix or a keyspace, as one page or as server-sent events.
// The first page of both is a call of ASTERIAS.FEED, so a wrong cursor has an HTTP status. A stream
// then goes on from the cursor of that page.
#include "edge/http/calls.h"
#include "edge/http/events.h"
#include "facet/rights/check.h"

namespace asterias::edge_http {
namespace {

constexpr uint64_t kFeedWaitSecondsMax = 3600;  // feed-wait-max
constexpr size_t kStreamUnsentGoal = 32 * 1024;
constexpr int kStreamStallSecondsMax = 10;  // feed-stall-max
constexpr Duration kStreamBeat = seconds(15), kStreamFirstLook = milliseconds(1),
                   kStreamLongestLook = milliseconds(250);
constexpr std::string_view kTooSlow =
    "SLOW this client has read nothing for 10 s while changes were waiting (feed-stall-max); "
    "connect again with the last cursor";

// The cursor is the last member of an event.
std::string change_text(const kv::Reply& event) {
    return "id: " + event.items.back().text.str() + "\n" + event_text("change", json_of(event));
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

    bool is_within(const users::Rights& rules) const override {
        return !rights::check(rules, resp::command_spec(resp::CommandId::AsteriasFeed), asked_);
    }

private:
    void send_soon() {
        if (std::exchange(has_turn_, true)) return;
        gateway_.readers.take_turn(
            [self = anchor_.weak()] { return self.get() ? self.get()->send() : 0; });
    }

    // Returns the bytes that it has sent.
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

    // Proxies close a stream that is silent. An id without data moves only the client's cursor.
    void beat() {
        if (!reader_->has_next())
            viewer_->send_event(
                Bytes::copy("id: " + gateway_.readers.cursor_of(*reader_) + "\n\n"));
        send_soon();
    }

    void end(std::string_view why) {
        has_turn_ = true;  // it takes no further one
        timer_.cancel();
        viewer_->send_event(Bytes::copy(event_text(
            "error",
            json::Object().add("code", why.substr(0, why.find(' '))).add("detail", why).text())));
        reader_.reset();
        viewer_->finish();
    }

    edge::Gateway& gateway_;
    std::unique_ptr<feed::Reader> reader_;
    Bytes first_;
    const resp::Request asked_;
    Viewer* viewer_ = nullptr;
    bool has_turn_ = false;
    size_t unsent_ = 0;  // at the last look
    Instant progress_;   // when the client last read something, or had little to read
    edge::Timer timer_;
    edge::Anchor<FeedStream> anchor_{*this};
};

// Returns the words of ASTERIAS.FEED, or the error.
std::expected<resp::Request, std::string> feed_command(Request& request, bool streams) {
    resp::Request words;
    words.push_back(Bytes::literal("ASTERIAS.FEED"));
    const auto add = [&words](std::string_view literal, std::string_view value) {
        words.push_back(Bytes::literal(literal));
        words.push_back(Bytes::copy(value));
    };
    auto& query = request.query;
    for (const char* name : {"key", "prefix", "keyspace"})
        if (query.contains(name)) add(name, query[name]);
    if (words.size() != 3)
        return std::unexpected("ERR give one of key, prefix and keyspace; prefix= means all keys");
    add("CURSOR", request.header("last-event-id").value_or(query["cursor"]));
    if (!query["limit"].empty()) add("COUNT", query["limit"]);
    const auto wait = query["wait"].empty() ? 0 : http::number_of(query["wait"]);
    if (!wait || *wait > kFeedWaitSecondsMax)
        return std::unexpected(
            "ERR wait takes whole seconds from 0 to 3600 (feed-wait-max), not '" + query["wait"] +
            "'");
    if (*wait > 0 && !streams) add("BLOCK", std::to_string(*wait * 1000));
    return words;
}

// `page` has the members cursor, history and events.
Response stream_behind(const kv::Reply& page, edge::Gateway& gateway, Request& request,
                       resp::Request asked) {
    const std::string began = asked[4].str();
    using enum feed::Filter::Kind;
    auto& query = request.query;
    const bool is_key = query.contains("key");
    const edge::FeedRequest rest{
        {{is_key ? Key : Prefix, Bytes::copy(query[is_key ? "key" : "prefix"])}, query["keyspace"]},
        static_cast<uint16_t>(http::number_of(query["db"]).value_or(0)),
        page.items[1].text.str()};
    auto reader = gateway.readers.open(rest);
    if (!reader) return response_of({.reply = edge::error_of(reader.error())});
    const std::vector<kv::Reply>& events = page.items[5].items;
    const std::string& cursor = events.empty() ? rest.cursor : began;
    const auto ready = json::Object().add("history", page.items[3].integer != 0);
    std::string first = "retry: 1000\n" + (cursor.empty() ? "" : "id: " + cursor + "\n") +
                        event_text("ready", ready.text());
    for (const kv::Reply& event : events)
        first += change_text(event);
    return {.type = "text/event-stream",
            .headers = "X-Accel-Buffering: no\r\n",
            .stream = true,
            .source =
                std::make_shared<FeedStream>(gateway, std::move(*reader), first, std::move(asked))};
}

}  // namespace

port::Task<Response> serve_feed(Calls& calls, Request& request) {
    if (auto refusal =
            check_query(request, {"key", "prefix", "keyspace", "db", "cursor", "limit", "wait"}))
        co_return std::move(*refusal);
    const bool streams =
        http::lower(request.header("accept").value_or("")).contains("text/event-stream");
    auto words = feed_command(request, streams);
    if (!words) co_return problem(400, words.error());
    edge::Call call;
    call.commands.push_back(edge::compacted(*words));
    const edge::Answer answer = co_await calls.run(request, std::move(call));
    if (answer.failed()) co_return response_of(answer);
    const kv::Reply& page = answer.reply;
    if (streams) co_return stream_behind(page, calls.gateway(), request, std::move(*words));
    const std::string events = json_of(page.items[5]);
    co_return json_response(json::Object()
                                .add("cursor", page.items[1].text.view())
                                .add("history", page.items[3].integer != 0)
                                .add("events", json::Raw{events})
                                .text());
}

}  // namespace asterias::edge_http
