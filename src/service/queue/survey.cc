#include "service/queue/survey.h"

#include <algorithm>

#include "base/text.h"
#include "core/catalogue/units.h"
#include "facet/parse/use.h"
#include "facet/queue/api.h"
#include "facet/queue/groups/places.h"
#include "facet/queue/requests.h"
#include "service/cluster/access.h"
#include "service/queue/limits.def"

namespace asterias::node {
namespace {

// Findings are cached for this time per queue, so surveys use a constant share of the leader.
constexpr Duration kKeptPerQueue = milliseconds(5);
constexpr uint64_t kOldBacklogMs = uint64_t{15} * 60 * 1000;
constexpr size_t kQueuesNamed = 3;  // the most queues that one finding names

struct QueueColumn {
    uint64_t QueueFigures::* value;
    std::string_view metric, help;
};
constexpr QueueColumn kQueueColumns[] = {
    {&QueueFigures::ready, "ready", "Messages that can be delivered now."},
    {&QueueFigures::delayed, "delayed", "Messages that wait for a delay or back-off."},
    {&QueueFigures::unacked, "unacked", "Messages that are out with a client."},
    {&QueueFigures::bytes, "bytes", "Size of the bodies that are ready or delayed."},
    {&QueueFigures::oldest_ms, "oldest_seconds", "Age of the oldest ready message."},
    {&QueueFigures::consumers, "consumers", "Consumers on the AMQP port."},
    {&QueueFigures::put, "put_total", "Messages that have arrived."},
    {&QueueFigures::acked, "acked_total", "Messages that were acknowledged."},
    {&QueueFigures::dead, "dead_total", "Messages that became dead letters."},
    {&QueueFigures::dropped, "dropped_total", "Messages that were dropped."},
    {&QueueFigures::is_delay, "is_delay",
     "1 if messages only wait here to expire into another queue."},
};

QueueFigures figures_in(const kv::Reply& reply) {
    const auto row = kv::from_reply<api::QueueRow>(reply);
    return {.name = row.name.str(),
            .ready = row.ready,
            .delayed = row.delayed,
            .unacked = row.unacked,
            .bytes = row.bytes,
            .oldest_ms = static_cast<uint64_t>(row.oldest_ms),
            .consumers = row.consumers,
            .put = row.put,
            .acked = row.acked,
            .dead = row.dead,
            .dropped = row.dropped,
            .full = row.full,
            .has_dead_letters = row.has_dead_letters,
            .unrouted = row.unrouted,
            .is_delay = row.is_delay.has_value()};
}

// Returns a text such as "queue 'a' (7 messages), queue 'b' (1 message)", longest queue first.
std::string queues_with(const std::vector<QueueFigures>& queues,
                        bool (*is_meant)(const QueueFigures&), std::vector<std::string>& names) {
    std::vector<const QueueFigures*> meant;
    for (const QueueFigures& one : queues)
        if (is_meant(one)) meant.push_back(&one);
    const auto length = [](const QueueFigures* one) { return one->ready + one->delayed; };
    std::ranges::sort(meant, [&length](const QueueFigures* one, const QueueFigures* other) {
        return length(one) != length(other) ? length(one) > length(other) : one->name < other->name;
    });
    for (size_t i = 0; i < std::min(meant.size(), kQueuesNamed); ++i)
        names.push_back(meant[i]->name);
    return join_first(meant, kQueuesNamed, [&length](const QueueFigures* one) {
        return "queue '" + without_controls(one->name) + "' (" + std::to_string(length(one)) +
               (length(one) == 1 ? " message)" : " messages)");
    });
}

// Adds the queues of one owner. `queues` outlives the task.
port::Task<Result<>> survey_owner(ClusterAccess& access, kv::Facet owner, std::string prefix,
                                  std::vector<QueueFigures>& queues) {
    for (const size_t first = queues.size(); queues.size() <= kQueuesSurveyedMax;) {
        const size_t count =
            std::min<size_t>(queue::kCountMax, kQueuesSurveyedMax + 1 - queues.size());
        const api::QueueList list{.prefix = prefix,
                                  .after = queues.size() == first ? "" : queues.back().name,
                                  .count = count};
        kv::Command command = queue::command_of(queue::Call::List, resp::values_of(list));
        command.facet = owner;
        kv::Reply page = CO_TRY(co_await access.ask_facet(command));
        const size_t groups =
            owner == kv::Facet::Queues ? catalogue::queue_group_count(*access.catalogue()) : 0;
        for (queue::Group group = 1; group <= groups; ++group) {
            command.facet = queue::facet_of(group);
            if (access.lacks_leader(command.facet))
                co_return fail(Errc::Unavailable,
                               "keyspace " + kv::keyspace_name(command.facet) + " has no leader");
            kv::Reply figures = CO_TRY(co_await access.ask_facet(command));
            queue::fill_page(page, std::move(figures));
        }
        std::ranges::transform(page.items, std::back_inserter(queues), figures_in);
        if (page.items.size() < count) break;
    }
    co_return Result<>();
}

// Returns the queues whose names begin with `prefix`, but at most kQueuesSurveyedMax + 1. The group
// of an application that has no leader is reported elsewhere, and must not hide the other queues.
port::Task<Result<std::vector<QueueFigures>>> survey_queues(ClusterAccess& access,
                                                            std::string prefix) {
    std::vector<QueueFigures> queues;
    CO_TRY(co_await survey_owner(access, kv::Facet::Queues, prefix, queues));
    const CataloguePtr known = access.catalogue();
    for (const catalogue::Keyspace& keyspace : known->keyspaces)
        if (const kv::Facet facet = keyspace.facet(); kv::is_of_application(facet) &&
                                                      kv::kind_of(facet) == kv::Facet::QueueGroup &&
                                                      !access.lacks_leader(facet))
            CO_TRY(co_await survey_owner(access, facet, prefix, queues));
    co_return queues;
}

port::Task<Result<Findings>> find_queue_problems(ClusterAccess& access) {
    const auto queues = CO_TRY(co_await survey_queues(access, ""));
    Findings found{judge_queues(queues),
                   kKeptPerQueue * std::ssize(queues),
                   {{"queue-survey-max", queues.size()}}};
    kv::Command question = queue::command_of(queue::Call::ListHosts, {});
    question.number2 = kv::kAskForUse;
    const auto used = co_await access.ask_facet(std::move(question));
    if (used && used->kind == kv::Reply::Kind::Integer)
        found.uses["queue-definitions-max"] = static_cast<uint64_t>(used->integer);
    co_return found;
}

port::Task<Result<std::string>> queue_metrics(ClusterAccess& access, std::string prefix,
                                              MayRead may_read) {
    auto queues = CO_TRY(co_await survey_queues(access, std::move(prefix)));
    if (queues.size() > kQueuesSurveyedMax)
        co_return fail(Errc::Limit,
                       "ERR this page has at most 20000 queues (queue-survey-max); "
                       "ask for a part of them with ?prefix=");
    std::erase_if(queues, [&may_read](const QueueFigures& one) { return !may_read(one.name); });
    std::vector<std::string> labels;
    labels.reserve(queues.size());
    for (const QueueFigures& one : queues)
        labels.push_back("{queue=" + metric_label(one.name) + "} ");
    std::string text;
    for (const QueueColumn& column : kQueueColumns) {
        const std::string name = "asterias_queue_" + std::string(column.metric);
        text += metric_header(name, column.help);
        const bool is_time = column.value == &QueueFigures::oldest_ms;
        for (size_t i = 0; i < queues.size(); ++i) {
            const uint64_t value = queues[i].*column.value;
            text.append(name).append(labels[i]);
            text += std::to_string(is_time ? value / 1000 : value);
            if (is_time) text += "." + std::to_string(1000 + value % 1000).substr(1);
            text += '\n';
        }
    }
    co_return text;
}

}  // namespace

std::vector<Finding> judge_queues(const std::vector<QueueFigures>& queues) {
    std::vector<Finding> found;
    const auto say = [&](FindingCode code, const char* what, const char* next,
                         bool (*is_meant)(const QueueFigures&)) {
        std::vector<std::string> names;
        if (const std::string named = queues_with(queues, is_meant, names); !named.empty())
            found.push_back(Finding(code, what + named, next).about(names));
    };
    say(FindingCode::QueueFull, "new messages are refused at the limit of ",
        "Start more consumers, or run asterias queue create NAME with a larger --max-length or "
        "--max-bytes.",
        [](const QueueFigures& one) { return one.full != 0; });
    say(FindingCode::DeadLettersUnroutable, "dead letters have no route out of ",
        "Run asterias queue describe NAME to see its exchange for dead letters, and bind a queue "
        "to that exchange.",
        [](const QueueFigures& one) { return one.unrouted != 0; });
    say(FindingCode::DeadLettersWaiting, "dead letters wait in ",
        "Run asterias queue peek NAME to see why. If they have only passed a delay, start the "
        "consumers. If they have failed, send them back with asterias queue retry NAME.",
        [](const QueueFigures& one) {
            return one.has_dead_letters && one.consumers == 0 && !one.is_delay;
        });
    say(FindingCode::QueueUnconsumed,
        "messages have waited for over 15 minutes without a consumer in ",
        "Start the consumers. asterias queue peek NAME shows the messages.",
        [](const QueueFigures& one) {
            return one.oldest_ms > kOldBacklogMs && one.consumers == 0 && one.unacked == 0 &&
                   !one.has_dead_letters && !one.is_delay;
        });
    return found;
}

Feature queue_feature() {
    return {.facet = kv::Facet::Queues,
            .find = find_queue_problems,
            .metrics_path = "/metrics/queues",
            .metrics = queue_metrics,
            .find_spreads = all_in_groups};
}

}  // namespace asterias::node
