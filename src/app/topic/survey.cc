// asterias topic list, describe and groups.
#include <chrono>
#include <cmath>
#include <cstdio>
#include <thread>

#include "app/topic/session.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/reply_map.h"

namespace asterias::app {
namespace {

using Surveyed = std::expected<std::vector<resp::Value>, int>;

constexpr size_t kTopicPage = 1000, kGroupPage = 6;  // a consumer group may have 10,000 partitions

Surveyed all_rows(TopicSession& session, size_t count) {
    const auto ask = [&session](const auto& words) { return session.ask(words, Effect::Reads); };
    return TRY(all_pages(session.words, "name", count, ask)).items;
}

// With --rates, reads twice and adds to each row `per_second`, the growth rate of `counter`.
Surveyed with_rates(const TopicSession& session, const char* identity, const char* counter,
                    const std::function<Surveyed()>& read) {
    Surveyed rows = read();
    if (!rows || !session.has("--rates")) return rows;
    std::map<std::string, int64_t> before;
    for (const resp::Value& row : *rows)
        before[text_in(row, identity)] = part_of(row, counter).integer;
    const auto began = std::chrono::steady_clock::now();
    std::this_thread::sleep_for(std::chrono::seconds(1));
    if (rows = read(); !rows) return rows;
    const std::chrono::duration<double> spent = std::chrono::steady_clock::now() - began;
    for (resp::Value& row : *rows) {
        const int64_t added = part_of(row, counter).integer - before[text_in(row, identity)];
        row.items.push_back({.kind = resp::ValueKind::Bulk, .text = Bytes::literal("per_second")});
        row.items.push_back(
            {.kind = resp::ValueKind::Integer,
             .integer = std::llround(std::max(static_cast<double>(added), 0.0) / spent.count())});
    }
    return rows;
}

std::string topic_cell_of(const resp::Value& map, const std::string& field) {
    const resp::Value& value = part_of(map, field);
    if (value.is_null()) return "-";
    return field == "bytes" ? size_text(static_cast<uint64_t>(value.integer))
                            : shown(text_in(map, field));
}

void print_rows(const TopicSession& session, std::vector<std::string> fields,
                const std::vector<resp::Value>& maps) {
    if (session.has("--rates")) fields.emplace_back("per_second");
    std::vector<std::vector<std::string>> rows{fields};
    for (const resp::Value& map : maps) {
        rows.emplace_back();
        for (const std::string& field : fields)
            rows.back().push_back(topic_cell_of(map, field));
    }
    std::fputs(table_text(rows).c_str(), stdout);
}

int print_list(const TopicSession& session, const char* what, std::vector<std::string> fields,
               const Surveyed& rows) {
    if (!rows) return rows.error();
    if (session.options.json)
        print_json(json::Object().add(what, json::Array::of(*rows, topic_object_in)));
    else if (rows->empty())
        std::printf("There are no %s.\n", what);
    else
        print_rows(session, std::move(fields), *rows);
    return kDone;
}

}  // namespace

int list_topics(TopicSession& session) {
    const auto read = [&session] { return all_rows(session, kTopicPage); };
    return print_list(session, "topics", {"name", "partitions", "records", "bytes", "keyspace"},
                      with_rates(session, "name", "appended", read));
}

int describe_topic(TopicSession& session) {
    resp::Value info;
    const Surveyed logs = with_rates(session, "partition", "end", [&]() -> Surveyed {
        Replied reply = session.ask(session.words, Effect::Reads);
        if (!reply) return std::unexpected(reply.error());
        info = std::move(*reply);
        return part_of(info, "logs").items;
    });
    if (!logs) return logs.error();
    if (session.options.json) {
        info.items.back().items = *logs;
        print_json(topic_object_in(info));
        return kDone;
    }
    std::vector<std::vector<std::string>> facts;
    for (const std::string field : {"name", "records", "bytes", "keyspace"})
        facts.push_back({field, topic_cell_of(info, field)});
    const auto& settings = part_of(info, "settings").items;
    for (size_t i = 0; i + 1 < settings.size(); i += 2)
        facts.push_back({settings[i].text.str(), shown(settings[i + 1].text.view())});
    std::puts(table_text(facts).c_str());
    print_rows(session, {"partition", "leader", "first", "stable", "end", "bytes"}, *logs);
    return kDone;
}

int list_topic_groups(TopicSession& session) {
    const Surveyed groups = all_rows(session, kGroupPage);
    const bool is_one = groups && session.has("--group");
    if (is_one && groups->empty())
        return session.caller.fail(kCheckFailed, "the group " + shown(session.text("--group")) +
                                                     " has no offsets for " +
                                                     shown(session.text("name")));
    const int code =
        print_list(session, "groups", {"name", "state", "members", "lag", "missed"}, groups);
    if (!is_one || session.options.json) return code;
    std::puts("");
    print_rows(session, {"partition", "offset", "end", "lag"},
               part_of(groups->front(), "offsets").items);
    return code;
}

}  // namespace asterias::app
