#include "service/cluster/health/queues.h"

#include <algorithm>

#include "base/text.h"
#include "facet/queue/requests.h"

namespace asterias::node {
namespace {

constexpr Duration kKeptPerQueue = milliseconds(5);
constexpr uint64_t kOldBacklogMs = uint64_t{15} * 60 * 1000;
constexpr size_t kQueuesNamed = 3;  // in one finding

struct QueueColumn {
    std::string_view field;
    uint64_t QueueFigures::* value;
    std::string_view metric{}, help{};
};
constexpr QueueColumn kQueueColumns[] = {
    {"ready", &QueueFigures::ready, "ready", "Messages that can be delivered now."},
    {"delayed", &QueueFigures::delayed, "delayed", "Messages that wait for a delay or back-off."},
    {"unacked", &QueueFigures::unacked, "unacked", "Messages that are out with a client."},
    {"bytes", &QueueFigures::bytes, "bytes", "Size of the bodies that are ready or delayed."},
    {"oldest_ms", &QueueFigures::oldest_ms, "oldest_seconds", "Age of the oldest ready message."},
    {"consumers", &QueueFigures::consumers, "consumers", "Consumers on the AMQP port."},
    {"put", &QueueFigures::put, "put_total", "Messages that have arrived."},
    {"acked", &QueueFigures::acked, "acked_total", "Messages that were acknowledged."},
    {"dead", &QueueFigures::dead, "dead_total", "Messages that became dead letters."},
    {"dropped", &QueueFigures::dropped, "dropped_total", "Messages that were dropped."},
    {"full", &QueueFigures::full},
    {"has_dead_letters", &QueueFigures::has_dead_letters},
    {"unrouted", &QueueFigures::unrouted},
};

const catalogue::Keyspace* keyspace_of_queues(const catalogue::Catalogue& known) {
    return known.find(kv::row_of(kv::Facet::Queues).keyspace);
}

QueueFigures figures_in(const kv::Reply& row) {
    QueueFigures figures;
    for (size_t i = 0; i + 1 < row.items.size(); i += 2) {
        const std::string_view field = row.items[i].text.view();
        if (field == "name") figures.name = row.items[i + 1].text.str();
        const auto* column = std::ranges::find(kQueueColumns, field, &QueueColumn::field);
        if (column != std::end(kQueueColumns))
            figures.*column->value = static_cast<uint64_t>(row.items[i + 1].integer);
    }
    return figures;
}

// "queue 'a' (7 messages), queue 'b' (1 message)", with the longest queues first.
std::string queues_with(const std::vector<QueueFigures>& queues,
                        bool (*is_meant)(const QueueFigures&), std::vector<std::string>& names) {
    std::vector<const QueueFigures*> meant;
    for (const QueueFigures& one : queues)
        if (is_meant(one)) meant.push_back(&one);
    const auto length = [](const QueueFigures* one) { return one->ready + one->delayed; };
    std::ranges::sort(meant, [&length](const QueueFigures* one, const QueueFigures* other) {
        return length(one) != length(other) ? length(one) > length(other) : one->name < other->name;
    });
    std::string text;
    for (size_t i = 0; i < std::min(meant.size(), kQueuesNamed); ++i)
        names.push_back(meant[i]->name);
    for (size_t i = 0; i < names.size(); ++i)
        text += (i ? ", queue '" : "queue '") + without_controls(meant[i]->name) + "' (" +
                std::to_string(length(meant[i])) +
                (length(meant[i]) == 1 ? " message)" : " messages)");
    if (meant.size() <= kQueuesNamed) return text;
    return text + " and " + std::to_string(meant.size() - kQueuesNamed) + " more";
}

std::string escaped_with_backslash(std::string_view text, std::string_view characters) {
    std::string out;
    for (const char c : text)
        out.append(characters.contains(c), '\\').append(1, c);
    return out;
}

}  // namespace

// A label is UTF-8. The first escape keeps a name with a control character apart from the name that
// spells it out, and the second is that of the format.
std::string label_of(std::string_view name) {
    const std::string shown = without_controls(escaped_with_backslash(name, "\\"));
    return "\"" + escaped_with_backslash(shown, "\\\"") + "\"";
}

port::Task<Result<std::vector<QueueFigures>>> survey_queues(ClusterAccess& access,
                                                            std::string prefix) {
    std::vector<QueueFigures> queues;
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = keyspace_of_queues(*known);
    while (own && queues.size() <= kQueuesSurveyedMax) {
        const size_t count =
            std::min<size_t>(queue::kCountMax, kQueuesSurveyedMax + 1 - queues.size());
        kv::Command command = queue::command_of(
            queue::Call::List,
            {Bytes::literal("PREFIX"), Bytes::copy(prefix), Bytes::literal("AFTER"),
             queues.empty() ? Bytes() : Bytes::copy(queues.back().name), Bytes::literal("COUNT"),
             Bytes::copy(std::to_string(count))});
        const auto outcome = co_await access.ask(own->group(), std::move(command));
        if (!outcome) co_return fail(Errc::Closed, "this node is stopping");
        if (outcome->reply.kind == kv::Reply::Kind::Error)
            co_return fail(Errc::Unavailable, outcome->reply.text.str());
        std::ranges::transform(outcome->reply.items, std::back_inserter(queues), figures_in);
        if (outcome->reply.items.size() < count) break;
    }
    co_return queues;
}

std::vector<admin::Finding> judge_queues(const std::vector<QueueFigures>& queues) {
    std::vector<admin::Finding> found;
    const auto say = [&](admin::FindingCode code, const char* what, const char* next,
                         bool (*is_meant)(const QueueFigures&)) {
        std::vector<std::string> names;
        if (const std::string named = queues_with(queues, is_meant, names); !named.empty())
            found.push_back(admin::Finding(code, what + named, next).about(names));
    };
    say(admin::FindingCode::QueueFull, "new messages are refused at the limit of ",
        "Start more consumers, or run asterias queue create NAME with a larger --max-length or "
        "--max-bytes.",
        [](const QueueFigures& one) { return one.full != 0; });
    say(admin::FindingCode::DeadLettersUnroutable, "dead letters have no route out of ",
        "Run asterias queue describe NAME to see its exchange for dead letters, and bind a queue "
        "to that exchange.",
        [](const QueueFigures& one) { return one.unrouted != 0; });
    say(admin::FindingCode::DeadLettersWaiting, "dead letters wait in ",
        "Run asterias queue peek NAME to see why. Send them back with asterias queue retry NAME, "
        "or delete them with asterias queue purge NAME.",
        [](const QueueFigures& one) { return one.has_dead_letters && one.consumers == 0; });
    say(admin::FindingCode::QueueUnconsumed,
        "messages have waited for over 15 minutes without a consumer in ",
        "Start the consumers. If the queue is no longer needed, run asterias queue delete NAME.",
        [](const QueueFigures& one) {
            return one.oldest_ms > kOldBacklogMs && one.consumers == 0 && one.unacked == 0 &&
                   !one.has_dead_letters;
        });
    return found;
}

std::string metrics_of_queues(const std::vector<QueueFigures>& queues) {
    std::vector<std::string> labels;
    labels.reserve(queues.size());
    for (const QueueFigures& one : queues)
        labels.push_back("{queue=" + label_of(one.name) + "} ");
    std::string text;
    for (const QueueColumn& column : kQueueColumns) {
        if (column.metric.empty()) continue;
        const std::string name = "asterias_queue_" + std::string(column.metric);
        text += "# HELP " + name + " " + std::string(column.help) + "\n# TYPE " + name +
                (name.ends_with("_total") ? " counter\n" : " gauge\n");
        const bool is_time = column.field.ends_with("_ms");
        for (size_t i = 0; i < queues.size(); ++i) {
            const uint64_t value = queues[i].*column.value;
            text.append(name).append(labels[i]);
            text += std::to_string(is_time ? value / 1000 : value);
            if (is_time) text += "." + std::to_string(1000 + value % 1000).substr(1);
            text += '\n';
        }
    }
    return text;
}

port::Task<std::vector<admin::Finding>> QueueTroubles::find(ClusterAccess& access) {
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = keyspace_of_queues(*known);
    if (!own || !access.first().router().known_leader_of(own->group()))
        co_return std::vector<admin::Finding>();
    if (access.now() < due_) co_return found_;
    const auto queues = co_await survey_queues(access, "");
    if (!queues) co_return std::vector<admin::Finding>();
    due_ = access.now() + kKeptPerQueue * static_cast<int64_t>(queues->size());
    found_ = judge_queues(*queues);
    for (admin::Finding& finding : found_) {
        finding.node = access.self();
        finding.group = own->group();
        finding.keyspace = own->name;
    }
    co_return found_;
}

}  // namespace asterias::node
