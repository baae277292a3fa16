#include "edge/queue/groups/directory.h"

#include <set>

namespace asterias::edge_queue {
namespace {

constexpr size_t kQuestionsOfCommand = 1024, kQuestionBytesOfCommand = 512 * 1024;
constexpr size_t kCachedPlaces = 100'000;

}  // namespace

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
