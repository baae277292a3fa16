// asterias mqtt: sessions, retained messages and feeds.
#include <cstdio>

#include "app/admin/invocation.h"
#include "app/mqtt/bridge.h"
#include "app/mqtt/rights.h"
#include "base/text.h"
#include "client/console/text.h"
#include "edge/shared/users/sight.h"
#include "facet/topic/settings.h"
#include "proto/mqtt/topic.h"
#include "service/mqtt/operations.h"

namespace asterias::app {
namespace {

using MqttRows = std::vector<std::vector<std::string>>;

// A session reveals its topics, so only its own user and readers of all channels may see it.
void hide_in_survey(admin::MqttSurvey& survey, const edge::User& user) {
    if (!edge::may_read_all_channels(user)) {
        std::erase_if(survey.sessions, [&](auto& one) { return one.user != user.shown_name(); });
        if (survey.sessions.empty()) survey.subscriptions.clear();
        survey.overflowing.reset();
    }
    std::erase_if(survey.retained,
                  [&](auto& one) { return !edge::may_read_channel(user, one.topic); });
    std::erase_if(survey.feeds, [&](auto& one) {
        return !edge::may_read_channel(user, one.filter) ||
               !edge::may_read_name(user, one.queue.empty() ? one.topic : one.queue);
    });
}

template <mqtt::Survey::Kind Kind>
AdminReply answer_mqtt(const AdminTarget& target, const Arguments& arguments) {
    const bool is_one = Kind == mqtt::Survey::Kind::OneSession;
    mqtt::Survey asked{Kind, arguments.text(is_one ? "client" : "prefix"), arguments.text("after")};
    // The client resumes after the page's last name, so a page that has `more` set needs a name.
    while (true) {
        auto survey = co_await node::survey_mqtt(target.access, asked);
        if (!survey) co_return json_or_error(survey);
        if (!survey->sessions.empty()) asked.after = survey->sessions.back().client;
        if (!survey->retained.empty()) asked.after = survey->retained.back().topic;
        hide_in_survey(*survey, *target.viewer);
        if (is_one && survey->sessions.empty())
            co_return fail(Errc::NotFound, "no session has this client id; see asterias mqtt list");
        if (!survey->more || !survey->sessions.empty() || !survey->retained.empty())
            co_return json_or_error(survey);
    }
}

Result<mqtt::Change> mqtt_change_in(const Arguments& arguments) {
    using enum mqtt::Change::Kind;
    if (arguments.op() == "delete")
        return mqtt::Change{DeleteSession, TRY(arguments.required("client"))};
    const mqtt::Feed feed{TRY(arguments.required("name")), arguments.text("filter"),
                          arguments.text("queue"), arguments.text("topic")};
    if (arguments.op() == "unfeed") return mqtt::Change{DeleteFeed, {}, feed};
    constexpr size_t kNameBytesMost = 255;
    for (const std::string& name : {feed.name, feed.queue})
        if (name.size() > kNameBytesMost || without_controls(name) != name)
            return fail(Errc::InvalidArgument,
                        "the name of a feed or queue is a text of at most 255 bytes");
    const auto filter = mqtt::read_filter(feed.filter);
    if (!filter) return fail(Errc::InvalidArgument, std::string(mqtt::kFilterRule));
    if (!filter->group.empty())
        return fail(Errc::InvalidArgument, "a feed takes every message; leave $share/GROUP/ out");
    if (feed.queue.empty() == feed.topic.empty())
        return fail(Errc::InvalidArgument, "give either --queue or --topic");
    if (!feed.topic.empty()) TRY(topic::check_name(feed.topic));
    return mqtt::Change{AddFeed, {}, feed};
}

AdminReply answer_mqtt_change(const AdminTarget& target, const Arguments& arguments) {
    const auto change = CO_TRY(mqtt_change_in(arguments));
    // A feed copies messages without a check, so its maker must be allowed to receive them all.
    const std::string& filter = change.feed.filter;
    if (change.kind == mqtt::Change::Kind::AddFeed && !may_receive_all(*target.viewer, filter))
        co_return fail(Errc::Conflict,
                       "this user may not receive every topic of the filter; it needs +subscribe, "
                       "and a channel rule that matches all names that begin with '" +
                           without_controls(mqtt::prefix_of(filter)) + "'");
    const auto changed = CO_TRY(co_await node::change_mqtt(target.access, change));
    co_return json::Object().add("changed", changed);
}

void print_mqtt_rows(const MqttRows& rows) {
    if (rows.size() > 1) std::printf("\n%s", table_text(rows).c_str());
}

void print_mqtt(const json::Value& reply, const Arguments& arguments) {
    using std::to_string;
    const auto survey = admin::from_json<admin::MqttSurvey>(reply);
    const auto& totals = survey.totals;
    std::puts((count_text(totals.sessions, "session") + ", " + to_string(totals.connected) +
               " connected; " + count_text(totals.waiting, "message") + " waiting, " +
               to_string(totals.retained) + " retained, " + to_string(totals.dropped) + " dropped")
                  .c_str());
    MqttRows rows{
        {"client", "user", "at", "for", "expiry", "filters", "waiting", "dropped", "will"}};
    for (const auto& one : survey.sessions)
        rows.push_back(
            {shown(one.client), shown(one.user), one.node ? "node " + to_string(one.node) : "away",
             to_string(one.age_s) + " s", one.expiry_s ? to_string(*one.expiry_s) + " s" : "never",
             to_string(one.subscriptions), to_string(one.waiting), to_string(one.dropped),
             shown(one.will.value_or(""))});
    print_mqtt_rows(rows);
    rows = {{"filter", "qos"}};
    for (const auto& one : survey.subscriptions)
        rows.push_back({shown(one.filter), to_string(one.qos)});
    print_mqtt_rows(rows);
    rows = {{"topic", "qos", "bytes", "age"}};
    for (const auto& one : survey.retained)
        rows.push_back({shown(one.topic), to_string(one.qos), to_string(one.bytes),
                        to_string(one.age_s) + " s"});
    print_mqtt_rows(rows);
    if (survey.more) std::puts("There are more. Give the last name to --after.");
    rows = {{"feed", "filter", "into", "waiting", "moved", "trouble"}};
    for (const auto& one : survey.feeds)
        rows.push_back({shown(one.name), shown(one.filter),
                        shown(one.queue.empty() ? "topic " + one.topic : "queue " + one.queue),
                        to_string(one.waiting), to_string(one.moved), shown(one.trouble)});
    if (arguments.op() == "list") print_mqtt_rows(rows);
}

int run_mqtt_change(Invocation& call) {
    const auto body = call.ask();
    if (!body) return body.error();
    const std::string op = call.arguments.op(), subject = op == "delete" ? "session" : "feed";
    if (op != "feed" && !json::parse_or_null(*body).boolean("changed"))
        return call.caller.fail(kCheckFailed, "there is no such " + subject);
    if (call.caller.json)
        std::fputs(body->c_str(), stdout);
    else if (op == "feed")
        std::puts("The feed takes the messages from now on. See it with asterias mqtt list.");
    else
        std::printf("Deleted the %s and its waiting messages.\n", subject.c_str());
    return kDone;
}

}  // namespace

AdminCommand mqtt_command() {
    using enum mqtt::Survey::Kind;
    const Parameter client{
        .name = "client", .help = "Client id", .position = "client", .required = true};
    const Parameter name{
        .name = "name", .help = "Name of the feed", .position = "name", .required = true};
    const std::vector<Parameter> paging{
        {.name = "prefix", .help = "List only the names with this prefix"},
        {.name = "after", .help = "Start the list after this name"}};
    AdminCommand command{
        .name = "mqtt",
        .help =
            "Show the sessions of MQTT clients; feed queues and topics; bridge to other brokers",
        .is_about_data = true,
        .operations = {
            {.name = "list",
             .help = "List the sessions and the feeds",
             .footer = "Example: asterias mqtt list --prefix sensor-",
             .parameters = paging,
             .handler = answer_mqtt<Sessions>,
             .print = print_mqtt},
            {.name = "describe",
             .help = "Show a session with its subscriptions",
             .footer = "Example: asterias mqtt describe sensor-7",
             .parameters = {client},
             .handler = answer_mqtt<OneSession>,
             .print = print_mqtt},
            {.name = "retained",
             .help = "List the topics that have a retained message",
             .footer = "Example: asterias mqtt retained --prefix home/",
             .parameters = paging,
             .handler = answer_mqtt<RetainedTopics>,
             .print = print_mqtt},
            {.name = "delete",
             .help = "End a session, with its connection and its waiting messages",
             .footer = "Example: asterias mqtt delete sensor-7",
             .changes = true,
             .parameters = {client},
             .handler = answer_mqtt_change,
             .run = run_mqtt_change},
            {.name = "feed",
             .help = "Put each message that matches a filter into a queue or a topic",
             .footer = "Example: asterias mqtt feed heat 'home/+/heat' --queue readings",
             .changes = true,
             .parameters = {name,
                            {.name = "filter",
                             .help = "Filter of MQTT",
                             .position = "filter",
                             .required = true},
                            {.name = "queue", .help = "Queue that receives the messages"},
                            {.name = "topic", .help = "Topic that receives the messages"}},
             .handler = answer_mqtt_change,
             .run = run_mqtt_change},
            {.name = "unfeed",
             .help = "Remove a feed, with the messages that it has not moved yet",
             .footer = "Example: asterias mqtt unfeed heat",
             .changes = true,
             .parameters = {name},
             .handler = answer_mqtt_change,
             .run = run_mqtt_change}}};
    std::ranges::move(mqtt_bridge_operations(), std::back_inserter(command.operations));
    return command;
}

}  // namespace asterias::app
