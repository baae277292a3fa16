#include "edge/resp/budgets.h"

#include <string>

#include "edge/resp/client.h"

namespace asterias::edge_resp {

namespace {

constexpr Duration kTurnOfFavourite = seconds(2);
constexpr std::string_view kOverdue =
    "ERR the request did not arrive within 2 s while incomplete requests held too much memory "
    "(requests-bytes-max); the connection is closed";

constexpr Duration kLook = milliseconds(50);
constexpr Duration kReadsNothing = milliseconds(100);
constexpr Duration kGivenUp = seconds(5);

}  // namespace

bool RequestBudget::fits(const Claim& claim) const {
    return bytes_ - claim.held + claim.wanted <= door_.options.requests_bytes_max;
}

bool RequestBudget::may_grow(const Client& client, const Claim& claim) {
    if (client.id == favourite_ || (fits(claim) && waiting_.empty())) return true;
    if (favourite_) return false;
    favour(client);
    return true;
}

void RequestBudget::call_when_room(const Client& client) {
    door_.metrics.crowds.add();
    waiting_.push_back(client.as_connection.weak());
}

void RequestBudget::let_in() {
    while (!waiting_.empty()) {
        Client* client = waiting_.front().get();
        const bool alive = client && !client->ended;
        if (alive && !fits(client->intake.claim())) {
            if (favourite_) return;
            favour(*client);
        }
        waiting_.pop_front();
        if (alive) client->intake.on_memory();
    }
}

void RequestBudget::favour(const Client& client) {
    favourite_ = client.id;
    timer_.start(kTurnOfFavourite,
                 [this, late = client.as_connection.weak()] { next_favourite(late.get()); });
}

void RequestBudget::next_favourite(Client* late) {
    favourite_ = 0;
    if (late) {
        if (waiting_.empty()) return favour(*late);
        late->replies.error(kOverdue);
        late->finish();
    }
    let_in();
}

void UnreadBudget::watch(const Client& client, size_t unsent) {
    const Instant now = door_.gateway.now();
    watched_.try_emplace(client.id, Unread{client.as_connection.weak(), unsent, now, now});
    look_later();
}

void UnreadBudget::look_later() {
    if (timer_.running() || watched_.empty()) return;
    timer_.start(kLook, [this] {
        look();
        look_later();
    });
}

void UnreadBudget::look() {
    const Instant now = door_.gateway.now();
    const size_t more = std::max(door_.options.unsent_bytes_max, port::kHighOutputMark);
    Client* largest = nullptr;
    bool full = false;
    for (auto it = watched_.begin(); it != watched_.end();) {
        Client* client = it->second.client.get();
        const bool rests = client && !client->ended && client->intake.paused();
        if (!rests && (!client || client->ended || client->intake.unread_allowed() == 0)) {
            it = watched_.erase(it);
            continue;
        }
        Unread& unread = it++->second;
        const size_t unsent = client->connection->unsent();
        if (unsent < unread.unsent) unread.read = unread.allowed = now;
        unread.unsent = unsent;
        const bool given_up = now - unread.read >= kGivenUp;
        if (given_up && (!largest || unsent > largest->connection->unsent())) largest = client;
        if (!rests || now - unread.allowed < kReadsNothing) continue;
        if (bytes_ + more > door_.options.replies_bytes_max) {
            full = true;
        } else {
            unread.allowed = now;
            bytes_ += more;
            client->intake.allow_unread(more);
        }
    }
    if (!full || !largest) return;
    door_.metrics.unread_closed.add();
    door_.log.warn("closed the connection of " + largest->connection->peer().address +
                   ": it left " + std::to_string(largest->connection->unsent()) +
                   " bytes of replies unread, and all such connections together reached "
                   "replies-bytes-max (" +
                   std::to_string(door_.options.replies_bytes_max) +
                   "). Send shorter pipelines, or read replies while sending");
    largest->end();
}

}  // namespace asterias::edge_resp
