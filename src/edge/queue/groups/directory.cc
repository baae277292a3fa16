#include "edge/queue/groups/directory.h"

#include <set>

#include "edge/shared/gateway.h"
#include "edge/shared/worker.h"

namespace asterias::edge_queue {
namespace {

using queue::Call, queue::command_in, queue::encode, queue::Mail;

std::string error_in(const kv::Reply& reply) {
    return reply.kind == kv::Reply::Kind::Error ? reply.text.str() : std::string();
}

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

constexpr size_t kQuestionsOfCommand = 1024, kQuestionBytesOfCommand = 512 * 1024;
constexpr size_t kCachedPlaces = 100'000;

}  // namespace

Finished after_all(size_t count, Finished done) {
    struct Tally {
        size_t left;
        Finished done;
        std::string error{};
    };
    return [tally = std::make_shared<Tally>(count, std::move(done))](const std::string& error) {
        if (tally->error.empty()) tally->error = error;
        if (--tally->left == 0) tally->done(tally->error);
    };
}

bool Ferry::has_keyspace(Group group) const {
    return gateway_.about.feed && gateway_.about.feed->leader_of(queue::facet_of(group));
}

void Ferry::ask(kv::Command command, Replied then) {
    gateway_.strategy.execute(
        {std::move(command),
         {},
         gateway_.options.command_timeout,
         execute::StreamId(gateway_.self.new_client_id())},
        [self = anchor_.weak(), next = std::move(then)](execute::Outcome outcome) mutable {
            if (self.get()) next(std::move(outcome.reply));
        });
}

void Ferry::collect(Group from, queue::Position position, Collected then) {
    ask(command_in(from, Call::Collect, {encode(position)}),
        [next = std::move(then)](const kv::Reply& reply) mutable {
            next(kv::answer_in<Mail>(reply).value_or(Mail()), error_in(reply));
        });
}

// A trip that is under way may have read the outbox already, so the caller waits for the next one.
void Ferry::carry(Group from, Group to, Finished done) {
    Trips& trips = trips_[{from, to}];
    trips.next.push_back(std::move(done));
    if (trips.present.empty()) depart({from, to});
}

void Ferry::depart(Way way) {
    Trips& trips = trips_.at(way);
    trips.present = std::exchange(trips.next, {});
    collect(way.second, {way.first}, [this, way](const Mail& mail, const std::string& error) {
        error.empty() ? load(way, mail.applied, queue::kNone) : arrive(way, error);
    });
}

void Ferry::load(Way way, uint64_t after, uint64_t goal) {
    collect(way.first, {way.second, after}, [=, this](Mail mail, const std::string& error) {
        if (mail.parcels.empty()) return arrive(way, error);
        const queue::Delivery delivery{way.first, way.second, after, std::move(mail.parcels)};
        ask(command_in(way.second, Call::Deliver, {encode(delivery)}),
            [this, way, last = std::min(goal, mail.posted)](const kv::Reply& reply) {
                const auto applied = static_cast<uint64_t>(reply.integer);
                if (reply.kind == kv::Reply::Kind::Error || applied >= last)
                    return arrive(way, error_in(reply));
                load(way, applied, last);
            });
    });
}

void Ferry::arrive(Way way, const std::string& error) {
    Trips& trips = trips_.at(way);
    const std::vector<Finished> callers = std::exchange(trips.present, {});
    trips.next.empty() ? void(trips_.erase(way)) : depart(way);
    for (const Finished& done : callers)
        done(error);
}

void Ferry::exchange(Group group, Finished done) {
    carry(group, kOwner, [this, group, then = std::move(done)](const std::string& error) {
        error.empty() ? carry(kOwner, group, then) : then(error);
    });
}

void Ferry::spread(Group group, Finished done) {
    if (group != kOwner)
        return carry(group, kOwner, [this, then = std::move(done)](const std::string& error) {
            error.empty() ? spread(kOwner, then) : then(error);
        });
    collect(kOwner, {}, [this, then = std::move(done)](const Mail& mail, const std::string& error) {
        if (mail.waiting.empty()) return then(error);
        const Finished one = after_all(mail.waiting.size(), then);
        for (const Group peer : mail.waiting)
            carry(kOwner, peer, one);
    });
}

void Ferry::forget(Group from, Group to, Finished done) {
    collect(to, {from}, [=, this](const Mail& mail, const std::string& error) {
        if (!error.empty()) return done(error);
        kv::Command both{.op = kv::Op::Batch};
        both.batch = {
            command_in(to, Call::Deliver, {encode(queue::Delivery{from, to, mail.applied})}),
            command_in(from, Call::Forget, {encode(queue::Position{to, mail.applied})})};
        ask(std::move(both), [done](const kv::Reply& reply) { done(error_in(reply)); });
    });
}

// The worker that empties the outboxes of the groups of queues which its node leads.

std::unique_ptr<edge::Worker> make_postman(edge::Gateway& gateway) {
    return std::make_unique<Postman>(gateway);
}

size_t Inquiry::add(const queue::Question& question) {
    const auto [at, is_new] = indexes_.try_emplace(queue::encode(question), encoded_.size());
    if (is_new) {
        encoded_.push_back(at->first);
        queue_names_.push_back(question.keys.empty() ? question.name : Bytes());
    }
    return at->second;
}

std::optional<queue::QueueLocation> Directory::cached(const Bytes& name) const {
    const auto found = cache_.find(name);
    return found == cache_.end() ? std::nullopt : std::optional(found->second);
}

void Directory::look_up(Inquiry inquiry, Answered done) {
    enqueue({std::move(inquiry), std::move(done)});
}

void Directory::enqueue(Asker asker) {
    if (waiting_.empty())
        gateway_.shard.post([self = anchor_.weak()] {
            while (self.get() && !self.get()->waiting_.empty())
                self.get()->send_waiting();
        });
    waiting_.push_back(std::move(asker));
}

void Directory::send_waiting() {
    std::vector<Asker> askers;
    std::vector<Bytes> questions;
    size_t bytes = 0;
    const auto has_room = [&] {
        return questions.size() < kQuestionsOfCommand && bytes < kQuestionBytesOfCommand;
    };
    for (; !waiting_.empty() && has_room(); waiting_.pop_front()) {
        Asker& asker = askers.emplace_back(std::move(waiting_.front()));
        const auto open = std::span(asker.inquiry.encoded_).subspan(asker.routes.size());
        for (asker.asked = 0; asker.asked < open.size() && has_room(); ++asker.asked)
            bytes += questions.emplace_back(open[asker.asked]).size();
    }
    ferry.ask(queue::command_in(kOwner, queue::Call::Route, std::move(questions)),
              [this, all = std::move(askers)](const kv::Reply& reply) mutable {
                  on_reply(std::move(all), reply);
              });
}

void Directory::on_reply(std::vector<Asker> askers, const kv::Reply& reply) {
    size_t next = 0;
    for (Asker& asker : askers) {
        if (reply.kind == kv::Reply::Kind::Error) {
            asker.done({}, reply.text.str());
            continue;
        }
        for (; asker.asked > 0 && next < reply.items.size(); --asker.asked) {
            asker.routes.push_back(kv::answer_in<queue::Route>(reply.items[next++])
                                       .value_or(queue::Route{queue::Route::Kind::Refused}));
            asker.places += asker.routes.back().places.size();
        }
        const bool is_enough = asker.routes.size() == asker.inquiry.encoded_.size() ||
                               asker.places > queue::kAtomicRecordsMax;
        is_enough ? await_definitions(std::move(asker)) : enqueue(std::move(asker));
    }
}

// The owner gives out ids in the order in which it posts the definitions.
void Directory::await_definitions(Asker asker) {
    std::map<Group, uint64_t> newest;
    for (const queue::Route& route : asker.routes)
        for (const auto& [group, id] : route.places)
            if (group != kOwner && id > defined_[group])
                newest[group] = std::max(newest[group], id);
    if (newest.empty()) return answer(asker);
    const Finished one = after_all(
        newest.size(),
        [this, own = std::make_shared<Asker>(std::move(asker))](const std::string& error) {
            error.empty() ? answer(*own) : own->done({}, error);
        });
    for (const auto& [group, id] : newest)
        ferry.carry(kOwner, group, [this, group, id, one](const std::string& error) {
            if (error.empty()) defined_[group] = std::max(defined_[group], id);
            one(error);
        });
}

void Directory::answer(Asker& asker) {
    if (cache_.size() >= kCachedPlaces) cache_.clear();
    for (size_t i = 0; i < asker.routes.size(); ++i) {
        const Bytes& name = asker.inquiry.queue_names_[i];
        const std::vector<queue::QueueLocation>& places = asker.routes[i].places;
        if (places.empty())
            cache_.erase(name);
        else if (!name.empty())
            cache_[name.compact()] = places.front();
    }
    asker.done(std::move(asker.routes), {});
}

void Directory::create(const Bytes& name, Finished done) {
    const queue::Placing placing{name, gateway_.queue_group_count()};
    ferry.ask(queue::command_in(kOwner, queue::Call::Place, {queue::encode(placing)}),
              [then = std::move(done)](const kv::Reply& reply) {
                  then(reply.kind == kv::Reply::Kind::Error ? reply.text.str() : std::string());
              });
}

void Directory::reconcile(std::span<const queue::QueueLocation> places, bool is_repeated,
                          Finished done) {
    std::set<Group> groups;
    std::set<uint64_t> ids;
    for (const auto& [group, id] : places) {
        if (group == kOwner) continue;
        groups.insert(group);
        defined_.erase(group);  // ids begin again after the keyspaces were dropped
        if (ids.size() < queue::kFanOutMax) ids.insert(id);
    }
    const auto exchange = [this, groups, then = std::move(done)] {
        if (groups.empty()) return then({});
        const Finished one = after_all(groups.size(), then);
        for (const Group group : groups)
            ferry.exchange(group, one);
    };
    if (!is_repeated || ids.empty())
        return gateway_.shard.post([self = anchor_.weak(), exchange] {
            if (self.get()) exchange();
        });
    const queue::Placing placing{.missing = {ids.begin(), ids.end()}};
    ferry.ask(queue::command_in(kOwner, queue::Call::Place, {queue::encode(placing)}),
              [exchange](const kv::Reply&) { exchange(); });
}

}  // namespace asterias::edge_queue
