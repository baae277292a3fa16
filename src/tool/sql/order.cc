#include "tool/sql/order.h"

#include <thread>

#include "runtime/epoll/tls/certificates.h"

namespace asterias::sql {

std::string Order::new_id() { return runtime::random_hex(16); }

Result<Order> Order::make(Site& site, const std::string& server, json::Object words,
                          const std::string& id) {
    auto listener = site.jobs.doors().enter(true);
    if (!listener) return fail(Errc::Unavailable, "no node answers");
    const auto subscribed = listener->call({"subscribe", prefix_of(server) + "answers/" + id});
    if (subscribed && subscribed->is_error()) return fail(Errc::Conflict, subscribed->text.str());
    return Order(site, server, words.add("id", id).text(), std::move(*listener));
}

Result<> Order::send() {
    TRY(site_->files.link().ask({"publish", prefix_of(server_) + "orders", text_}));
    return {};
}

// A client that has subscribed receives its messages in the place of the reply to a PING.
Result<json::Value> Order::await(std::chrono::steady_clock::time_point deadline) {
    for (int look = 1;; std::this_thread::sleep_for(milliseconds(std::min(++look, 50)))) {
        const auto next = listener_.call({"ping"});
        if (next && next->items.size() == 3) {
            json::Value answer = json::parse_or_null(next->items[2].text.view());
            if (answer.has("error")) return fail(Errc::Conflict, answer.string("error"));
            return answer;
        }
        if (!next || std::chrono::steady_clock::now() >= deadline)
            return fail(Errc::Timeout, "the primary of " + server_ + " has not answered");
    }
}

}  // namespace asterias::sql
