// The worker that empties the outboxes of the groups of queues which its node leads.
#include "edge/queue/groups/directory.h"
#include "edge/shared/worker.h"

namespace asterias::edge_queue {
namespace {

// The pause after an error, and between two deletions of parcels, which lock both groups briefly.
constexpr Duration kPostmanPause = seconds(1);

class Outbox final : public edge::NotifiedWorker {
public:
    Outbox(edge::Gateway& gateway, Group group)
        : NotifiedWorker(gateway, queue::facet_of(group), queue::kMailNotification),
          ferry_(directory_of(gateway).ferry),
          group_(group) {}

    void tick() {
        for (auto& [peer, state] : peers_)
            state.may_forget = true;
        // Without a stream, notifications are missed.
        if (may_have_parcels_ || !is_subscribed()) on_notification();
    }

private:
    struct Peer {
        bool is_carrying = false, was_rung = false, may_forget = false, is_forgetting = false;
    };

    void on_notification() override {
        may_have_parcels_ = was_rung_ = true;
        if (!is_looking_ && has_keyspace() && leads()) look();
    }

    void look() {
        is_looking_ = true;
        was_rung_ = false;
        ferry_.collect(group_, {},
                       [self = anchor_.weak()](const queue::Mail& mail, const std::string& error) {
                           if (self.get()) self.get()->on_looked(mail, !error.empty());
                       });
    }

    void on_looked(const queue::Mail& mail, bool has_failed) {
        is_looking_ = false;
        may_have_parcels_ = has_failed || was_rung_ || !mail.waiting.empty();
        for (const Group peer : mail.waiting)
            carry(peer);
        if (was_rung_ && !has_failed) on_notification();
    }

    // A command for a dropped keyspace would create it again.
    void carry(Group peer) {
        Peer& state = peers_[peer];
        state.was_rung = state.is_carrying;
        if (state.is_carrying || !ferry_.has_keyspace(kOwner)) return;
        state.is_carrying = true;
        ferry_.carry(group_, peer, [self = anchor_.weak(), peer](const std::string& error) {
            if (self.get()) self.get()->on_carried(peer, !error.empty());
        });
    }

    void on_carried(Group peer, bool has_failed) {
        Peer& state = peers_[peer];
        state.is_carrying = false;
        if (has_failed) return;
        if (state.was_rung) carry(peer);
        if (state.is_forgetting || !std::exchange(state.may_forget, false)) return;
        state.is_forgetting = true;
        ferry_.forget(group_, peer, [self = anchor_.weak(), peer](const std::string&) {
            if (self.get()) self.get()->peers_[peer].is_forgetting = false;
        });
    }

    Ferry& ferry_;
    const Group group_;
    std::map<Group, Peer> peers_;
    bool may_have_parcels_ = true, was_rung_ = false, is_looking_ = false;
    edge::Anchor<Outbox> anchor_{*this};
};

class Postman final : public edge::Worker {
public:
    explicit Postman(edge::Gateway& gateway) : gateway_(gateway), timer_(gateway.shard) {}

    void start() override {
        const bool is_in_use = directory_of(gateway_).ferry.has_keyspace(kOwner);
        const size_t groups = is_in_use ? gateway_.queue_group_count() : 0;
        while (groups > 0 && outboxes_.size() <= groups)
            outboxes_.emplace_back(gateway_, outboxes_.size()).start();
        for (Outbox& outbox : outboxes_)
            outbox.tick();
        timer_.start(kPostmanPause, [this] { start(); });
    }

private:
    edge::Gateway& gateway_;
    std::deque<Outbox> outboxes_;  // by group
    edge::Timer timer_;
};

}  // namespace

std::unique_ptr<edge::Worker> make_postman(edge::Gateway& gateway) {
    return std::make_unique<Postman>(gateway);
}

}  // namespace asterias::edge_queue
