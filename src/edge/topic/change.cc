// TOPIC.CREATE, ALTER, DELETE, TRIM, RESET and FORGET.
#include "base/text.h"
#include "edge/shared/api.h"
#include "edge/shared/gateway.h"
#include "edge/topic/routes.h"
#include "edge/topic/steps.h"
#include "facet/consumer/calls.h"

namespace asterias::edge {
namespace {

class TopicChange final : public TopicSteps {
public:
    using TopicSteps::TopicSteps;

    void begin() override;

private:
    void create_from_keyspace();
    void create(const std::string& feed_cursor);
    Result<Cursor> targets_in(const Positions& positions) const;
    void trim(const Cursor& targets);
    void commit(const Cursor& offsets, kv::Reply reply);
    void forget();
};

void TopicChange::begin() {
    using enum resp::CommandId;
    const auto say_ok = then([this](const TopicPtr&) { finish(kv::Reply::ok()); });
    if (request_.command == TopicCreate)
        return request_.keyspace.empty() ? create("") : create_from_keyspace();
    if (request_.command == TopicDelete) return topics_.remove(request_.name, say_ok);
    if (request_.command == TopicAlter) {
        const auto edit = [asked = request_](topic::Topic& topic) -> Result<> {
            topic.partitions = asked.partitions.value_or(topic.partitions);
            for (const std::string& name : asked.unset)
                TRY(topic::unset(topic.settings, name));
            for (const auto& [name, value] : asked.settings)
                TRY(topic::set(topic.settings, name, value));
            return {};
        };
        return topics_.alter(request_.name, edit, Topics::Mode::Change, say_ok);
    }
    if (request_.command == TopicForget) return find_topic([this] { forget(); });
    find_topic([this] {
        look(request_.place, [this](const Positions& positions) {
            const auto targets = targets_in(positions);
            if (!targets) return refuse(targets.error().context);
            if (request_.command == TopicTrim) return trim(*targets);
            commit(*targets, bulk_of(topic_commands::text_of(*targets)));
        });
    });
}

// Reads the change feed's cursor first, so that the new topic gets every change made after the
// reply. ASTERIAS.FEED checks the user's rights.
void TopicChange::create_from_keyspace() {
    Call call{.peer = client_.peer(), .door = client_.door_name(), .user = client_.user};
    call.commands.push_back(api::feed_of_keyspace(request_.keyspace));
    const auto take = then([this](const kv::Reply& reply) {
        if (reply.kind == kv::Reply::Kind::Error) return finish(reply);
        const auto page = kv::from_reply<api::FeedPage>(reply);
        if (page.history) return create(page.cursor.str());
        const std::string name = without_controls(request_.keyspace);
        refuse("ERR the keyspace " + name +
               " keeps no history, so its topic would miss changes. Run asterias keyspace set " +
               name + " --history on");
    });
    client_.gateway.run(std::move(call), [take, &shard = client_.gateway.shard](Answer answer) {
        shard.post([next = take, page = std::move(answer.reply)]() mutable {
            next(Result<kv::Reply>(std::move(page)));
        });
    });
}

// An existing topic is not an error if it matches all options of the request.
void TopicChange::create(const std::string& feed_cursor) {
    const bool has_source = !request_.keyspace.empty();
    const topic::Topic wanted{.name = request_.name,
                              .partitions = request_.partitions.value_or(1),
                              .settings = request_.settings,
                              .source = request_.keyspace,
                              .owner = has_source ? std::string(client_.user.shown_name()) : ""};
    const auto compare = [this] {
        const auto has = [present = topic_->settings_in_effect()](const topic::Setting& one) {
            return topic::value_of(present, one.name) == one.value;
        };
        if (request_.partitions.value_or(topic_->partitions) == topic_->partitions &&
            request_.keyspace == topic_->source && std::ranges::all_of(request_.settings, has))
            return finish(kv::Reply::number(0));
        refuse("EXISTS the topic '" + topic_->name +
               "' exists with other settings. Change it with TOPIC.ALTER or asterias topic alter");
    };
    auto take = then([this, compare](bool is_new) {
        is_new ? finish(kv::Reply::number(1)) : find_topic(compare);
    });
    const auto on_created = [take](const Result<TopicPtr>& made) mutable {
        const bool has_failed = !made && made.error().code != Errc::AlreadyExists;
        take(has_failed ? std::unexpected(made.error()) : Result<bool>(made.has_value()));
    };
    topics_.create(wanted, Topics::Mode::Change, on_created, feed_cursor);
}

// Returns the target offset of each partition. A cursor selects only the partitions that it lists.
Result<TopicSteps::Cursor> TopicChange::targets_in(const Positions& positions) const {
    const topic_commands::TopicPosition& place = request_.place;
    const bool trims = request_.command == resp::CommandId::TopicTrim;
    Cursor targets;
    for (const auto& [partition, at] : positions) {
        if (!place.cursor.empty() && !place.cursor.contains(partition)) continue;
        const int64_t offset = place.offset_in(partition, at, at.stable);
        targets[partition] = trims ? std::max(offset, at.start) : offset;
        TRY(check_offset(partition, targets[partition], at));
    }
    if (targets.empty()) return fail(Errc::InvalidArgument, "ERR the cursor lacks this PARTITION");
    return targets;
}

void TopicChange::trim(const Cursor& targets) {
    topic::Trim order;
    for (const auto& [partition, offset] : targets)
        order.items.push_back({{topic_->name, partition}, offset});
    const auto take = [this, first = targets](const std::vector<topic::Position>& all) mutable {
        for (auto at = all.begin(); auto& [partition, offset] : first) {
            if (at->refusal != topic::Refusal::None)
                return refuse("ERR " + std::string(topic::describe(at->refusal)));
            offset = at++->start;
        }
        finish(bulk_of(topic_commands::text_of(first)));
    };
    // Each Raft group trims on its own, so after a failure only some partitions may be trimmed.
    topics_.trim(
        {topic_}, order, [next = then(take)](Result<std::vector<topic::Position>> all) mutable {
            if (!all)
                all.error().context =
                    "UNKNOWN some partitions may have been trimmed; send the command again. "
                    "One group has answered: " +
                    all.error().context;
            next(std::move(all));
        });
}

void TopicChange::commit(const Cursor& offsets, kv::Reply reply) {
    std::vector<kv::Command> commands;
    for (auto next = offsets.begin(); next != offsets.end();) {
        Cursor part;
        while (next != offsets.end() && part.size() < consumer::kOffsetsMax)
            part.insert(*next++);
        commands.push_back(commit_of(*topic_, request_.group, part));
    }
    topics_.run(std::move(commands),
                then([this, reply](const std::vector<kv::Reply>&) { finish(reply); }));
}

void TopicChange::forget() {
    read_offsets({request_.group}, [this](std::vector<Cursor> all) {
        Cursor& offsets = all[0];
        if (offsets.empty()) return finish(kv::Reply::number(0));
        for (auto& [partition, offset] : offsets)
            offset = topic_commands::kNoOffset;
        commit(offsets, count_of(offsets.size()));
    });
}

}  // namespace

std::unique_ptr<Steps> change_topic(Client& client, topic_commands::Request request, size_t bytes) {
    return std::make_unique<TopicChange>(client, std::move(request), bytes);
}

}  // namespace asterias::edge
