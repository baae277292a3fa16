// TOPIC.LIST, TOPIC.INFO and TOPIC.GROUPS.
#include "edge/shared/gateway.h"
#include "edge/topic/limits.def"
#include "edge/topic/steps.h"
#include "facet/consumer/calls.h"
#include "facet/topic_commands/api.h"

namespace asterias::edge {
namespace {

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

std::unique_ptr<Steps> survey_topics(Client& client, topic_commands::Request request,
                                     size_t bytes) {
    return std::make_unique<TopicSurvey>(client, std::move(request), bytes);
}

}  // namespace asterias::edge
