#include "edge/proxy/reuse.h"

#include <algorithm>

#include "edge/proxy/limits.def"

namespace asterias::edge_proxy {
namespace {

constexpr Duration kBodyTimeMax = seconds(10);  // a slower body is treated as a stream
constexpr Duration kPassAfterFailure = seconds(1), kPassTimeMax = seconds(10);

std::string values_of(const http::Message& request, std::string_view name) {
    std::string all;
    for (const http::Field& field : request.fields)
        if (http::is_named(field.name, name)) all.append(field.value).append(",");
    return all;
}

// Returns false if the request has a method or header that may make its response private.
bool may_share(const Reuse::Asking& asking) {
    const http::Message& request = asking.request;
    return (request.method == "GET" || request.method == "HEAD") && !request.chunked &&
           !request.lists("cache-control", "no-store") && request.length.value_or(0) == 0 &&
           (!asking.user.empty() || !request.header("authorization")) &&
           std::ranges::none_of(
               std::array{"cookie", "range", "upgrade", "if-match", "if-unmodified-since"},
               [&](const char* name) { return request.header(name).has_value(); });
}

}  // namespace

Reuse::Reuse(Parts& parts, const Route& route, std::string_view host, std::string_view target)
    : parts_(parts),
      longest_(route.cache),
      resource_(std::string(route.version).append(host).append(" ").append(target).append("\n")) {}

Reuse::Next Reuse::look_up(const Asking& asking, const std::function<void()>& again) {
    using Found = Cache::Found::Next;
    if (is_tired_ || !may_share(asking)) return Next::Forward;
    key_ = resource_ + (asking.is_encrypted ? "s" : "-") +
           values_of(asking.request, "accept-encoding");
    key_.append("\n").append(asking.user);
    Cache::Found found = parts_.board.cache.find(key_, parts_.shard);
    if (found.next == Found::Wait) {
        waiter_ = std::move(found.waiter);
        waiter_->wake = again;
        if (patience_.running()) return Next::Wait;
        patience_.start(std::clamp(asking.deadline - parts_.now(), Duration(), kWaitTimeMax),
                        [this, again] {
                            is_tired_ = true;
                            waiter_->wake = nullptr;
                            again();
                        });
        return Next::Wait;
    }
    patience_.cancel();
    fill_ = found.fill;
    if (asking.request.method == "HEAD") stop();
    if (fill_) parts_.board.cache_misses.add();
    const auto differs = [&](const auto& one) {
        return values_of(asking.request, one.first) != one.second;
    };
    if (found.next != Found::Use || std::ranges::any_of(found.stored->varies, differs))
        return Next::Forward;
    parts_.board.cache_hits.add();
    used_ = std::move(found.stored);
    return Next::Use;
}

void Reuse::take_head(const http::Message& request, const http::Message& response,
                      std::string_view text) {
    const bool reads =
        request.method == "GET" || request.method == "HEAD" || request.method == "OPTIONS";
    if (!reads && response.status < 400) parts_.board.cache.remove_all(resource_, parts_.shard);
    if (!fill_) return;
    if (response.status >= 500) return take_failure();
    freshness_ = freshness_of(response, longest_);
    filled_ = std::make_shared<Stored>();
    filled_->head = text;
    filled_->fetched = parts_.now();
    size_t bytes = sizeof(Stored) + text.size();
    std::set<std::string> names;
    const std::string listed = values_of(response, "vary");
    for (const std::string_view name : http::items_of(listed))
        names.insert(http::lower(name));
    for (const std::string& name : names)
        bytes += name.size() +
                 filled_->varies.emplace_back(name, values_of(request, name)).second.size();
    // A response that varies by X-Forwarded-For is not cached, as the proxy adds that header later.
    const bool is_personal = names.contains("x-forwarded-for");
    if (freshness_ == Duration() || is_personal || !parts_.board.cache.charge(*filled_, bytes))
        finish(nullptr, std::min(longest_, kPassTimeMax));
}

bool Reuse::take_piece(const Bytes& piece) {
    if (!fill_) return false;
    if (filled_->filling.size() + piece.size() > kCachedBytesMax ||
        parts_.now() - filled_->fetched > kBodyTimeMax ||
        !parts_.board.cache.charge(*filled_, piece.size())) {
        filled_->filling = BytesBuilder();
        finish(nullptr, std::min(longest_, kPassTimeMax));
        return false;
    }
    filled_->filling.append(piece.view());
    return true;
}

void Reuse::take_end() {
    if (!fill_) return;
    filled_->body = Bytes::copy(filled_->filling.take().view());
    finish(filled_, freshness_ - (parts_.now() - filled_->fetched));
}

void Reuse::take_failure() { finish(nullptr, std::min(longest_, kPassAfterFailure)); }

void Reuse::stop() {
    if (waiter_) waiter_->wake = nullptr;
    patience_.cancel();
    finish(nullptr, {});
}

void Reuse::finish(std::shared_ptr<const Stored> stored, Duration time) {
    if (fill_)
        parts_.board.cache.finish(key_, std::exchange(fill_, 0), std::move(stored), time,
                                  parts_.shard);
}

}  // namespace asterias::edge_proxy
