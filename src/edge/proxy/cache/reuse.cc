#include "edge/proxy/cache/reuse.h"

#include <algorithm>

#include "edge/proxy/limits.def"
#include "proto/http/server.h"

namespace asterias::edge_proxy {
namespace {

constexpr Duration kBodyTimeMax = seconds(10);  // a slower body is treated as a stream
constexpr Duration kPassAfterFailure = seconds(1), kPassTimeMax = seconds(10);

http::Message view_of_sent(std::string_view head) {
    http::Message sent;
    std::string_view line = http::cut(head, "\r\n");
    sent.method = http::cut(line, " ");
    sent.target = http::cut(line, " ");
    while (!head.empty()) {
        line = http::cut(head, "\r\n");
        const std::string_view name = http::cut(line, ": ");
        sent.fields.push_back({name, line});
    }
    return sent;
}

// Services build links from these headers, and do not list them in Vary. A balancer may pass on
// what a client has written there, which must not reach other clients.
void append_site(std::string& key, const http::Field& field) {
    constexpr std::string_view kFamily = "x-forwarded-";
    if (http::is_named(field.name, "forwarded")) {
        for (std::string_view element : http::items_of(field.value))
            while (!element.empty())
                if (const auto pair = http::cut(element, ";"); !pair.starts_with("for="))
                    key.append(pair).append("\r");
    } else if (http::is_named(field.name.substr(0, kFamily.size()), kFamily) &&
               !http::is_named(field.name, "x-forwarded-for")) {
        key.append(field.name).append(":").append(field.value).append("\r");
    }
}

bool offers_gzip(const http::Message& request) {
    return std::ranges::count(http::items_of(request.header("accept-encoding").value_or("")),
                              std::string_view("gzip")) > 0;
}

std::string with_accept_encoding(std::string_view vary) {
    std::string names = "accept-encoding";
    for (const std::string_view name : http::items_of(vary))
        if (name != "accept-encoding") names.append(",").append(name);
    return names;
}

class Refresh final : public Guest, private Receiver {
public:
    Refresh(ProxyParts& parts, uint64_t id, std::unique_ptr<Reuse> reuse)
        : parts_(parts), id_(id), reuse_(std::move(reuse)), exchange_(parts, *this) {
        ++parts_.refreshes;
    }
    ~Refresh() override { --parts_.refreshes; }

    void start(Exchange::Plan plan) {
        http::Message request;
        if (plan.sender.request) request = *plan.sender.request;
        request.method = "GET";
        plan.sender.request = &request;
        plan.deadline = Instant::max();
        reuse_->rewrite(exchange_.head);
        exchange_.start(std::move(plan));
    }
    void finish() override {
        exchange_.cancel();
        reuse_->stop();
        parts_.dismiss(id_);
    }

private:
    void on_head(const http::Message& response, std::string_view) override {
        reuse_->take_head(response);
    }
    void on_piece(const Bytes& piece) override {
        if (!reuse_->take_piece(piece)) finish();
    }
    void on_end() override {
        reuse_->take_end();
        finish();
    }
    void on_failure(const Refusal&) override {
        exchange_.cancel();
        reuse_->take_failure(true);
        finish();
    }

    ProxyParts& parts_;
    const uint64_t id_;
    const std::unique_ptr<Reuse> reuse_;
    Exchange exchange_;
};

}  // namespace

Reuse::Reuse(ProxyParts& parts, Subject subject, const http::Message& request)
    : parts_(parts),
      subject_(std::move(subject)),
      sent_(view_of_sent(subject_.head)),
      wish_(caching::wish_of(request, policy(), !subject_.user.empty())) {}

caching::Policy Reuse::policy() const {
    const Route& route = *subject_.route;
    return {.longest = route.cache,
            .assumed = route.cache_default,
            .stale_if_error = route.cache_stale,
            .takes_credentials = route.cache_credentials,
            .header = route.cache_header};
}

// Returns the beginning of the keys of all responses for a target.
std::string Reuse::resource_of(std::string_view target) const {
    std::string resource = subject_.route->version + "\n" + http::lower(subject_.host);
    return resource.append(" ").append(target).append("\n");
}

std::string Reuse::base_key() const {
    std::string key = resource_of(subject_.target).append(sent_.target).append("\n");
    key.append(subject_.is_encrypted ? "s" : "-").append(subject_.host).append("\n");
    key.append(subject_.user).append("\n");
    for (const http::Field& field : sent_.fields)
        if (caching::may_identify_user(field.name))
            key.append(field.name).append(":").append(field.value).append("\r");
        else
            append_site(key, field);
    return key.append("\n");
}

Reuse::Next Reuse::look_up(Instant deadline, const std::function<void()>& again) {
    using Found = Cache::Found::Next;
    const bool may_forward = !wish_.directives.only_if_cached || !caching::is_safe(sent_.method);
    if (!wish_.is_cacheable) return may_forward ? Next::Forward : Next::Refuse;
    const Cache::Query query{
        .wish = wish_,
        .may_wait = may_forward && !is_tired_,
        .may_fill = may_forward && sent_.method == "GET" && !sent_.header("range")};
    key_ = base_key();
    Cache::Found found = parts_.board.cache.find(key_, query, parts_.shard);
    if (found.next == Found::Vary) {
        key_ += caching::selector_of(sent_, found.vary);
        found = parts_.board.cache.find(key_, query, parts_.shard);
    }
    if (found.next == Found::Wait) {
        waiter_ = std::move(found.waiter);
        return wait(deadline, again);
    }
    patience_.cancel();
    old_ = std::move(found.stored);
    ticket_ = found.ticket;
    is_new_ = found.is_new;
    has_answer_ = found.next == Found::Use;
    if (!has_answer_ && !may_forward) return Next::Refuse;
    (has_answer_ ? parts_.board.cache_hits : parts_.board.cache_misses).add();
    return has_answer_ ? Next::Use : Next::Forward;
}

Reuse::Next Reuse::wait(Instant deadline, const std::function<void()>& again) {
    waiter_->wake = again;
    if (patience_.running()) return Next::Wait;
    patience_.start(std::clamp(deadline - parts_.now(), Duration(), kWaitTimeMax), [this, again] {
        is_tired_ = true;
        waiter_->wake = nullptr;
        again();
    });
    return Next::Wait;
}

// The first request for a key keeps its own conditions, since a 304 is cheaper for a response that
// no other client wants. A later one fetches the whole response, or the cache would never fill.
void Reuse::rewrite(std::string& head) {
    sent_at_ = parts_.now();
    const http::Pairs conditions = old_ ? caching::conditions_for(old_->head) : http::Pairs();
    validates_ = !conditions.empty();
    if (!validates_ && (!ticket_.is_fill || is_new_)) return;
    const std::string given = is_background_ ? subject_.head : head;
    const http::Message request = view_of_sent(given);
    head.assign(sent_.method).append(" ").append(sent_.target).append(" HTTP/1.1\r\n");
    for (const http::Field& field : request.fields) {
        const auto is = [&field](const char* name) { return http::is_named(field.name, name); };
        if (!is("if-none-match") && !is("if-modified-since") &&
            !(is_background_ && (is("range") || is("if-range"))))
            http::put_header(head, field.name, field.value);
    }
    for (const auto& [name, value] : conditions)
        http::put_header(head, name, value);
}

std::unique_ptr<Reuse> Reuse::hand_over(const http::Message& request) {
    if (!ticket_.is_fill) return nullptr;
    auto other = std::make_unique<Reuse>(parts_, subject_, request);
    other->sent_.method = "GET";
    other->key_ = key_;
    other->ticket_ = std::exchange(ticket_, {});
    other->old_ = old_;
    other->is_background_ = true;
    return other;
}

void Reuse::invalidate(const http::Message& response) {
    const auto remove = [this](std::string_view target) {
        parts_.board.cache.remove_all(resource_of(target), parts_.shard);
    };
    remove(subject_.target);
    const std::string_view prefix = subject_.route->strip_path ? subject_.route->prefix() : "";
    for (const char* name : {"location", "content-location"}) {
        const auto location = response.header(name);
        const auto target = location
                                ? caching::target_of(*location, {subject_.host, subject_.target})
                                : std::nullopt;
        if (!target) continue;
        remove(*target);
        // A service that knows X-Forwarded-Prefix writes the path that the client sees.
        if (!prefix.empty() && target->starts_with(prefix))
            remove(std::string_view(*target).substr(prefix.size()));
    }
}

bool Reuse::take_head(const http::Message& response) {
    const int status = response.status;
    if (!caching::is_safe(sent_.method) && status < 400) invalidate(response);
    if (!ticket_.slot) return false;
    if (caching::is_error(status) && old_ && caching::covers_error(old_->terms, wish_, held()))
        return take_failure(true);
    const bool is_head = sent_.method == "HEAD";
    if (old_ && (status == 304 ? validates_ : is_head && status == 200)) return renew(response);
    if (!is_head && prepare(response)) {
        new_body_ = std::make_shared<Stored::Body>();
    } else if (status >= 500 || status == 429) {
        finish({.no_waiting = kPassAfterFailure});
    } else if (status == 206 || status == 304 || status == 416 || (is_head && !old_)) {
        finish({});
    } else {
        give_up();
    }
    old_.reset();  // the client receives this response, even if it breaks off
    return false;
}

bool Reuse::renew(const http::Message& response) {
    if (!caching::describes(response, old_->head, old_->body->bytes.size())) {
        finish({.drops = true});
        // The service has accepted the conditions, so the old response is right for this request.
        has_answer_ = response.status == 304;
        if (!has_answer_) old_.reset();
        return has_answer_;
    }
    validated_ = caching::updated(old_->head, caching::head_of(response, wall_seconds()));
    has_answer_ = true;
    if (!prepare(validated_->view())) {
        give_up();
        return true;
    }
    // The body may have changed, so a HEAD without a validator does not extend the route's bound.
    if (response.status != 304 && !response.header("etag") && !response.header("last-modified"))
        new_->terms.longest = old_->terms.longest - held();
    store(old_->body);
    return true;
}

// Makes new_ if the response may be stored.
bool Reuse::prepare(const http::Message& response) {
    auto terms =
        caching::terms_of(response, wish_, policy(),
                          {.delay = parts_.now() - sent_at_, .wall_seconds = wall_seconds()});
    if (!terms || response.length > kCachedBytesMax) return false;
    // Some services compress without saying so in Vary. A response serves every Accept-Encoding,
    // such as the `identity` that browsers send with a range, only if its service declined gzip.
    const bool serves_all = terms->vary.empty() && !response.header("content-encoding") &&
                            (offers_gzip(sent_) || (old_ && old_->terms.vary.empty()));
    if (!serves_all) terms->vary = with_accept_encoding(terms->vary);
    new_ = std::make_shared<Stored>();
    new_->head = caching::shared_part(caching::head_of(response, wall_seconds()), *terms);
    terms->unstored = std::vector<std::string>();
    new_->terms = std::move(*terms);
    new_->arrived = parts_.now();
    return parts_.board.cache.charge(new_->charge, sizeof(Stored) + new_->head.bytes());
}

bool Reuse::take_piece(const Bytes& piece) {
    if (!new_) return false;
    if (filling_.size() + piece.size() > kCachedBytesMax ||
        parts_.now() - new_->arrived > kBodyTimeMax ||
        !parts_.board.cache.charge(new_body_->charge, piece.size())) {
        give_up();
        return false;
    }
    filling_.append(piece.view());
    return true;
}

void Reuse::take_end() {
    if (!new_) return;
    new_body_->bytes = Bytes::copy(filling_.view());
    store(new_body_);
}

void Reuse::store(std::shared_ptr<const Stored::Body> body) {
    new_->body = std::move(body);
    const bool serves_others = caching::verdict_of(new_->terms, {}, parts_.now() - new_->arrived) !=
                               caching::Verdict::Validate;
    const std::string base = base_key(), selector = caching::selector_of(sent_, new_->terms.vary);
    finish({.drops = true,
            .no_waiting = serves_others ? Duration() : kPassTimeMax,
            .stored = new_,
            .base = base,
            .selector = selector});
}

// A response to credentials says nothing about a stored one that does not suit them.
void Reuse::give_up() {
    finish({.drops = old_ || !wish_.has_credentials(),
            .no_waiting = std::min(subject_.route->cache, kPassTimeMax)});
}

bool Reuse::take_failure(bool blames_service) {
    finish({.no_waiting = blames_service ? kPassAfterFailure : Duration()});
    if (has_answer_ || !old_ || !caching::covers_error(old_->terms, wish_, held()))
        return has_answer_;
    if (!is_background_) parts_.board.cache_rescues.add();
    return has_answer_ = true;
}

void Reuse::stop() {
    if (waiter_) waiter_->wake = nullptr;
    patience_.cancel();
    finish({});
}

// new_body_ stays charged, because a slow client's output holds the same number of bytes.
void Reuse::finish(Cache::Ending ending) {
    if (ticket_.slot)
        parts_.board.cache.finish(key_, std::exchange(ticket_, {}), std::move(ending),
                                  parts_.shard);
    new_.reset();
    filling_ = BytesBuilder();
}

Reuse::Answer Reuse::answer(const http::Message& request) const {
    caching::Head head = validated_ ? *validated_ : old_->head;
    if (!validated_)
        head.fields.emplace_back("Age",
                                 std::to_string((old_->terms.first_age + held()) / seconds(1)));
    const Bytes& body = old_->body->bytes;
    caching::Answer chosen = caching::answer_to(request, std::move(head), body.size());
    return {std::move(chosen.head), body.slice(chosen.offset, chosen.length)};
}

void start_refresh(ProxyParts& parts, std::unique_ptr<Reuse> reuse, Exchange::Plan plan) {
    if (parts.refreshes >= kRefreshesMax) return;
    const uint64_t id = ++parts.last_guest;
    auto made = std::make_unique<Refresh>(parts, id, std::move(reuse));
    Refresh& refresh = *made;
    parts.guests.emplace(id, std::move(made));
    refresh.start(std::move(plan));
}

}  // namespace asterias::edge_proxy
