// The commands that change and describe topics, such as TOPIC.CREATE and TOPIC.INFO.
#include "base/text.h"
#include "edge/shared/api.h"
#include "edge/shared/gateway.h"
#include "edge/topic/limits.def"
#include "edge/topic/routes.h"
#include "edge/topic/steps.h"
#include "facet/consumer/calls.h"
#include "facet/topic_commands/api.h"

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
    const Gateway& gateway = client_.gateway;
    const uint16_t owner = topics_.application_of(request_.name);
    const kv::Facet target = kv::bulk_group(kv::Facet::Log, kv::own_groups(owner).first);
    const std::string own = gateway.own_keyspace_of(client_.stored_database());
    if (request_.keyspace.starts_with("app:") &&
        request_.keyspace != gateway.own_keyspace_of(client_.user.application()))
        return refuse(
            "ERR a topic captures only database 0 of the user who creates it, and this keyspace "
            "lacks that. Create the topic as the application, from the keyspace default");
    if (const feed::Channel* feed = gateway.about.feed)
        if (const std::string why = feed->layout().routes().obstacle_to_copy(
                own.empty() ? request_.keyspace : own, target);
            !why.empty())
            return refuse("ERR " + without_controls(why));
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

constexpr size_t kSurveyedTogetherMost = 8192;  // partitions in one step

api::TopicRow figures_of(const topic::Topic& topic, std::span<const topic::Position> partitions) {
    api::TopicRow row{.name = topic.name, .partitions = topic.partitions};
    for (const topic::Position& at : partitions) {
        if (at.refusal != topic::Refusal::None) continue;
        row.records += at.count(at.start, at.end);
        row.bytes += static_cast<int64_t>(at.bytes);
        row.appended += at.count(0, at.end);
    }
    if (!topic.source.empty()) row.keyspace = topic.source;
    return row;
}

class TopicSurvey final : public TopicSteps {
public:
    using TopicSteps::TopicSteps;

    void begin() override {
        if (request_.command == resp::CommandId::TopicList) return list(request_.after);
        find_topic([this] {
            look({}, [this](Positions positions) {
                positions_ = std::move(positions);
                if (request_.command == resp::CommandId::TopicInfo) return describe();
                list_groups(request_.after);
            });
        });
    }

private:
    bool may(rights::Action action, std::string_view name) const {
        return client_.user.subject(client_.peer().address_for_rights()).may(action, name);
    }
    void list(const std::string& after);
    void add_topics();
    void describe();
    void list_groups(const std::string& after);
    void add_groups();
    kv::Reply row_of(const consumer::GroupView& group, const Cursor& offsets) const;

    kv::Reply rows_ = kv::Reply::list();
    std::vector<TopicPtr> listed_;
    Positions positions_;
    std::deque<consumer::GroupView> groups_;  // the groups whose offsets are not read yet
    std::optional<std::string> more_after_;
    size_t group_rows_ = 0;
};

// The list is sorted, so the names that begin with the prefix are adjacent. ACLs may hide topics,
// so one page of the reply may take several pages of the list.
void TopicSurvey::list(const std::string& after) {
    const topic::List question{std::max(request_.prefix, after + '\0'),
                               client_.user.acls ? topic::kListedMax : request_.count};
    const auto take = [this](const std::vector<kv::Reply>& replies) {
        auto page = kv::answer_in<topic::Listing>(replies[0]).value_or(topic::Listing());
        std::string last;
        for (topic::Topic& one : page.topics) {
            if (!one.name.starts_with(request_.prefix) || listed_.size() == request_.count)
                return add_topics();
            last = one.name;
            if (may(rights::Action::DescribeTopic, one.name))
                listed_.push_back(std::make_shared<topic::Topic>(std::move(one)));
        }
        page.has_more&& listed_.size() < request_.count ? list(last) : add_topics();
    };
    topics_.run({topic::command_of(question)}, then(take));
}

void TopicSurvey::add_topics() {
    if (rows_.items.size() == listed_.size()) return finish(std::move(rows_));
    topic::Look question;
    for (const TopicPtr& one : std::span(listed_).subspan(rows_.items.size())) {
        if (question.items.size() >= kSurveyedTogetherMost) break;
        for (int32_t i = 0; i < one->partitions; ++i)
            question.items.push_back({{one->name, i}});
    }
    topics_.look(listed_, question, then([this](const std::vector<topic::Position>& found) {
                     for (std::span rest = found; !rest.empty();) {
                         const topic::Topic& one = *listed_[rows_.items.size()];
                         const auto count = static_cast<size_t>(one.partitions);
                         rows_.items.push_back(kv::to_reply(figures_of(one, rest.first(count))));
                         rest = rest.subspan(count);
                     }
                     add_topics();
                 }));
}

void TopicSurvey::describe() {
    std::vector<topic::Position> all;
    all.reserve(positions_.size());
    for (const auto& [partition, at] : positions_)
        all.push_back(at);
    api::TopicDetails details{figures_of(*topic_, all)};
    details.own_settings = join_text(topic_->settings, ",", &topic::Setting::name);
    const topic::Settings in_effect = topic_->settings_in_effect();
    for (const topic::SettingRow& row : topic::setting_rows()) {
        if (row.rank != topic::SettingRow::Rank::Main && !topic::given_value(in_effect, row.name))
            continue;
        details.settings.emplace_back(Bytes::copy(row.name));
        details.settings.emplace_back(Bytes::copy(topic::value_of(in_effect, row.name)));
    }
    for (const auto& [partition, at] : positions_) {
        api::TopicLog log{.partition = partition,
                          .first = at.start,
                          .stable = at.stable,
                          .end = at.end,
                          .bytes = at.bytes};
        if (const NodeId leader = topics_.leader_of(topic_->group_of(partition)))
            log.leader = leader.value;
        details.logs.push_back(log);
    }
    finish(kv::to_reply(std::move(details)));
}

void TopicSurvey::list_groups(const std::string& after) {
    const consumer::List question{.after = after, .topic = topic_->name, .name = request_.group};
    const auto take = [this](const std::vector<kv::Reply>& replies) {
        auto page = consumer::result_of<consumer::List>(replies[0]);
        if (!page) return refuse("ERR this node cannot read a leader's answer");
        more_after_.reset();
        if (page->has_more) more_after_ = page->last;
        for (consumer::GroupView& group : page->groups)
            if (may(rights::Action::DescribeGroup, group.name)) groups_.push_back(std::move(group));
        add_groups();
    };
    topics_.run({consumer::command_of(question)}, then(take));
}

void TopicSurvey::add_groups() {
    if (group_rows_ > kGroupRowsMax)
        return refuse(
            "ERR these groups have offsets in more than 65536 partitions (topic-group-rows-max); "
            "ask for fewer with COUNT");
    const size_t room = request_.count - rows_.items.size();
    if (room == 0 || (groups_.empty() && !more_after_)) return finish(std::move(rows_));
    if (groups_.empty()) return list_groups(*more_after_);
    std::vector<std::string> names;
    while (names.size() < std::min(room, groups_.size()) &&
           names.size() * positions_.size() < kSurveyedTogetherMost)
        names.push_back(groups_[names.size()].name);
    read_offsets(names, [this](const std::vector<Cursor>& all) {
        for (const Cursor& offsets : all) {
            if (!offsets.empty()) rows_.items.push_back(row_of(groups_.front(), offsets));
            group_rows_ += offsets.size();
            groups_.pop_front();
        }
        add_groups();
    });
}

// The lag omits partitions without an offset, because the group may start at either end of them.
kv::Reply TopicSurvey::row_of(const consumer::GroupView& group, const Cursor& offsets) const {
    api::TopicGroupRow row{
        .name = group.name,
        .state = std::string(consumer::kPhaseNames[std::to_underlying(group.phase)]),
        .members = group.member_count};
    for (const auto& [partition, offset] : offsets) {
        const topic::Position& at = positions_.at(partition);
        const int64_t behind = at.count(std::max(offset, at.start), at.end);
        row.lag += behind;
        row.missed += at.count(offset, at.start);
        row.offsets.push_back(
            {.partition = partition, .offset = offset, .end = at.end, .lag = behind});
    }
    return kv::to_reply(std::move(row));
}

}  // namespace

// TOPIC.CREATE, ALTER, DELETE, TRIM, RESET and FORGET.

std::unique_ptr<Steps> change_topic(Client& client, topic_commands::Request request, size_t bytes) {
    return std::make_unique<TopicChange>(client, std::move(request), bytes);
}

// TOPIC.LIST, TOPIC.INFO and TOPIC.GROUPS.

std::unique_ptr<Steps> survey_topics(Client& client, topic_commands::Request request,
                                     size_t bytes) {
    return std::make_unique<TopicSurvey>(client, std::move(request), bytes);
}

}  // namespace asterias::edge
