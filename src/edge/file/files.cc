#include "edge/file/files.h"

#include <algorithm>

#include "base/backoff.h"
#include "core/store/evaluation.h"
#include "edge/file/limits.def"
#include "edge/shared/gateway.h"
#include "edge/topic/topics.h"
#include "facet/queue/api.h"
#include "facet/queue/request_batch.h"
#include "facet/rights/check.h"
#include "wire/errors/kinds.h"

namespace asterias::edge {
namespace {

constexpr size_t kChunksUnderWayMax = 16;
// More parallel chunk writes would only delay other commands: a leader commits about one at a time.
constexpr size_t kChunkWritesMax = 4;
constexpr Duration kPatience = seconds(20);
constexpr Duration kFirstPause = milliseconds(10), kLongestPause = milliseconds(500);
constexpr uint64_t kFirstFileStream = uint64_t{3} << 61;  // clients' stream IDs start at 1

// A leader of an earlier version would not know the call, and so could not name the remedy. A
// gateway sends ReadSettings only after Refusal::Stale, which proves that the upgrade is complete.
bool needs_upgrade(const kv::Command& command) {
    const kv::CallRow* row = command.op == kv::Op::Call ? kv::find_call(command.number) : nullptr;
    return row && row->level >= kv::Level::Packs &&
           command.number != std::to_underlying(file::Call::ReadSettings);
}

std::unexpected<file::Failure> unreached(const std::string& error) {
    const bool is_missing = errors::is(error, errors::NotFound);
    return std::unexpected(
        file::Failure{is_missing ? file::Refusal::NoObject : file::Refusal::Unavailable, error});
}

void reach_topic(Topics& topics, const std::string& name, Pending<TopicPtr>::Done done) {
    topics.find(name, [&topics, then = std::move(done)](Result<TopicPtr> found) mutable {
        if (!found) return then(unreached(found.error().context));
        const TopicPtr& topic = *found;
        topic::Look look;
        for (const auto& [group, partition] : topic->groups())
            look.items.push_back({{topic->name, partition}});
        topics.look({topic}, look, [topic, next = std::move(then)](const auto& seen) mutable {
            seen ? next(topic) : next(unreached(seen.error().context));
        });
    });
}

}  // namespace

struct Files::Sending {
    kv::Command command;
    Manner manner;
    Replied replied;
    std::move_only_function<bool()> is_wanted;
    uint16_t application;
    Instant deadline;
    Backoff backoff{kFirstPause, kLongestPause};
    bool is_in_doubt = false;

    bool is_bulk() const { return manner == Manner::Bulk || manner == Manner::BulkWrite; }
};

Files::Figures::Figures(Registry& registry)
    : written(registry.counter("asterias_file_written_bytes_total",
                               "Bytes of files that uploads through this node have received.")),
      read(registry.counter("asterias_file_read_bytes_total",
                            "Bytes of files that downloads through this node have returned.")),
      damaged(registry.counter("asterias_file_damaged_chunks_total",
                               "Chunks that a download found missing or damaged.")),
      uploads(registry.gauge("asterias_file_uploads", "Uploads in progress through this node.")),
      downloads(
          registry.gauge("asterias_file_downloads", "Downloads in progress through this node.")) {}

Files::Files(Context& gateway) : figures(gateway.registry), gateway_(gateway) {}

Files::~Files() = default;

bool Files::is_upgraded() const {
    return !gateway_.about.feed || gateway_.about.feed->layout().level() >= kv::Level::Packs;
}

file::FileOutcome<void> Files::admit_growth(const User& user) {
    if (gateway_.self.admits_growth(user)) return {};
    return std::unexpected(file::Failure{file::Refusal::Full, std::string(rights::kOverQuota)});
}

kv::Command Files::with_premise(kv::Command command, const file::Premise& premise) {
    if (!premise.bucket.empty()) command.values.push_back(members::encode(premise));
    return command;
}

// The documents travel only after a change, and all versions understand FindBucket.
Pending<BucketSettings> Files::current_settings(const std::string& bucket) {
    return Pending<BucketSettings>([this, bucket](Pending<BucketSettings>::Done done) {
        const BucketSettings known = settings.presumed(bucket);
        ask(file::FindBucket{bucket}, known.premise(bucket))
            .then([this, bucket, same = known, then = std::move(done)](const auto& found) mutable {
                same.is_missing = !found && found.error().why == file::Refusal::NoBucket;
                if (found || same.is_missing) return then(std::move(same));
                if (found.error().why != file::Refusal::Stale)
                    return then(std::unexpected(found.error()));
                read_settings(bucket, std::move(then));
            });
    });
}

void Files::read_settings(const std::string& bucket, Pending<BucketSettings>::Done done) {
    ask(file::ReadSettings{bucket})
        .then([this, bucket,
               then = std::move(done)](file::FileOutcome<file::Settings> stored) mutable {
            if (!stored) return then(std::unexpected(std::move(stored.error())));
            BucketSettings fresh(std::move(*stored));
            settings.remember(bucket, fresh);
            // A stamp of 0 means that the bucket was removed, and perhaps created again.
            if (fresh.stamp() == 0) return current_settings(bucket).then(std::move(then));
            then(std::move(fresh));
        });
}

Pending<TopicPtr> Files::reach(const file::EventTarget& target) {
    return Pending<TopicPtr>([this, target](Pending<TopicPtr>::Done done) {
        if (target.is_topic)
            return reach_topic(topics_of(gateway_.self), target.name, std::move(done));
        send(queue::command_of(queue::Call::Info, resp::values_of(api::QueueInfo{target.name})),
             Manner::Plain, [then = std::move(done)](const kv::Reply& reply) mutable {
                 if (reply.kind == kv::Reply::Kind::Error) return then(unreached(reply.text.str()));
                 then(TopicPtr());
             });
    });
}

bool Files::has_room(size_t chunks) const {
    return chunks == 0 || (chunks < kChunksOfStream && held_chunks < kChunksOfShard);
}

void Files::send(kv::Command command, Manner manner, Replied replied,
                 std::move_only_function<bool()> is_wanted, uint16_t application) {
    if (needs_upgrade(command) && !is_upgraded())
        return shard().post([self = anchor_.weak(), then = std::move(replied)]() mutable {
            if (self.get()) then(kv::Reply::error(kv::kNotReleased));
        });
    const Duration patience =
        manner == Manner::Plain ? gateway_.options.command_timeout : kPatience;
    auto sending =
        std::make_unique<Sending>(std::move(command), manner, std::move(replied),
                                  std::move(is_wanted), application, gateway_.now() + patience);
    if (!sending->is_bulk()) return attempt(std::move(sending));
    waiting_[application].push_back(std::move(sending));
    send_waiting();
}

// Returns null if no command may be sent. Writes have fewer places than reads, so the turns for
// those places are counted separately.
std::unique_ptr<Files::Sending> Files::take_waiting() {
    const bool may_write = writes_under_way_ < kChunkWritesMax;
    uint16_t& served_last = served_last_[may_write];
    auto line = waiting_.upper_bound(served_last);
    for (size_t left = waiting_.size(); left > 0; --left, ++line) {
        if (line == waiting_.end()) line = waiting_.begin();
        const auto first = std::ranges::find_if(line->second, [may_write](const auto& one) {
            return one->manner != Manner::BulkWrite || may_write;
        });
        if (first == line->second.end()) continue;
        auto next = std::move(*first);
        served_last = line->first;
        line->second.erase(first);
        if (line->second.empty()) waiting_.erase(line);
        return next;
    }
    return nullptr;
}

void Files::send_waiting() {
    while (bulk_under_way_ < kChunksUnderWayMax) {
        auto next = take_waiting();
        if (!next) return;
        if (next->is_wanted && !next->is_wanted()) continue;
        ++bulk_under_way_;
        if (next->manner == Manner::BulkWrite) ++writes_under_way_;
        attempt(std::move(next));
    }
}

// Each command gets its own stream, so that a slow command delays no other.
void Files::attempt(std::unique_ptr<Sending> sending) {
    Gateway& gateway = gateway_.self;
    const size_t bytes = execute::bytes_of(sending->command);
    gateway.command_budget.charge(bytes);
    execute::Request request{sending->command,
                             {},
                             gateway.options.command_timeout,
                             execute::StreamId(kFirstFileStream + ++streams_)};
    auto done = [self = anchor_.weak(), own = std::move(sending),
                 bytes](execute::Outcome outcome) mutable {
        if (!self.get()) return;
        self.get()->gateway_.self.command_budget.release(bytes);
        self.get()->on_reply(std::move(own), std::move(outcome.reply));
    };
    // Events go to the group of their queue.
    Feature* queues = gateway.feature_of(resp::command_spec(resp::CommandId::QueuePut));
    if (queues && queues->intercepts(request))
        return queues->intercept(std::move(request), std::move(done));
    gateway.strategy.execute(std::move(request), std::move(done));
}

void Files::on_reply(std::unique_ptr<Sending> sending, kv::Reply reply) {
    using enum file::Refusal;
    if (sending->is_bulk()) --bulk_under_way_;
    if (sending->manner == Manner::BulkWrite) --writes_under_way_;
    const bool is_error = reply.kind == kv::Reply::Kind::Error;
    const bool is_refusal =
        reply.kind == kv::Reply::Kind::Integer && sending->command.facet == kv::Facet::Files;
    const auto why = is_error || is_refusal ? file::failure_in(reply).why : Invalid;
    const bool may_repeat = (why == Unavailable && !errors::is(reply, errors::ReadOnly)) ||
                            (why == Unknown && sending->manner != Manner::Plain);
    const Duration pause = sending->backoff.next();
    if (may_repeat && gateway_.now() + pause < sending->deadline) {
        sending->is_in_doubt |= why == Unknown;
        shard().timers().after(pause, [self = anchor_.weak(), own = std::move(sending)]() mutable {
            if (!self.get()) return;
            if (!own->is_bulk()) return self.get()->attempt(std::move(own));
            auto& line = self.get()->waiting_[own->application];
            line.push_front(std::move(own));
            self.get()->send_waiting();
        });
        return send_waiting();
    }
    // An attempt with an unknown outcome may have created an object that was since deleted.
    if (sending->is_in_doubt && (is_error || is_refusal))
        reply = error_of(file::failure_of(Unknown).text);
    send_waiting();
    sending->replied(reply);
}

}  // namespace asterias::edge
