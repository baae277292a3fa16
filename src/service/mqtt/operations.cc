#include "service/cluster/health/mqtt/survey.h"

#include "base/text.h"
#include "wire/errors/kinds.h"

namespace asterias::node {
namespace {

constexpr std::string_view kMqttKeyspace = kv::row_of(kv::Facet::Mqtt).keyspace;
constexpr Duration kMqttPatience = seconds(8);

std::optional<GroupId> group_of_mqtt(const ClusterAccess& access) {
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = known->find(kMqttKeyspace);
    return own ? std::optional(own->group()) : std::nullopt;
}

// Nil if there is no such keyspace.
port::Task<Result<kv::Reply>> ask_mqtt(ClusterAccess& access, kv::Command command) {
    const auto group = group_of_mqtt(access);
    if (!group) co_return kv::Reply::nil();
    const Duration within = command.is_write() ? kMqttPatience : ClusterAccess::kAsk;
    auto outcome = co_await access.ask(*group, std::move(command), within);
    if (!outcome) co_return fail(Errc::Closed, "this node is stopping");
    if (outcome->reply.kind != kv::Reply::Kind::Error) co_return std::move(outcome->reply);
    const std::string text = outcome->reply.text.str();
    if (errors::is(text, errors::Err)) co_return fail(Errc::Conflict, text.substr(sizeof "ERR"));
    co_return fail(errors::is(text, errors::Unknown) ? Errc::Timeout : Errc::Unavailable, text);
}

// The router creates the keyspace for the first command that it is given.
port::Task<Result<>> create_mqtt_keyspace(ClusterAccess& access) {
    const auto reply = std::make_shared<std::optional<kv::Reply>>();
    access.first().router().execute(
        {command_of(mqtt::Call::Survey, mqtt::Survey()), {}, kMqttPatience, {}},
        [reply](const execute::Outcome& outcome) { *reply = outcome.reply; });
    while (!*reply && !access.closing())
        co_await access.pause(milliseconds(20));
    if (group_of_mqtt(access)) co_return Result<>();
    co_return fail(Errc::Unavailable, *reply ? (*reply)->text.str() : "this node is stopping");
}

}  // namespace

port::Task<Result<admin::MqttSurvey>> survey_mqtt(ClusterAccess& access, mqtt::Survey survey) {
    const auto reply = co_await ask_mqtt(access, command_of(mqtt::Call::Survey, survey));
    if (!reply) co_return std::unexpected(reply.error());
    co_return admin::from_text<admin::MqttSurvey>(reply->text.view());
}

port::Task<Result<bool>> change_mqtt(ClusterAccess& access, mqtt::Change change) {
    if (change.kind == mqtt::Change::Kind::AddFeed && !group_of_mqtt(access))
        if (const auto made = co_await create_mqtt_keyspace(access); !made)
            co_return std::unexpected(made.error());
    const auto reply = co_await ask_mqtt(access, command_of(mqtt::Call::Change, change));
    if (!reply) co_return std::unexpected(reply.error());
    co_return reply->integer != 0;
}

port::Task<std::vector<admin::Finding>> find_mqtt_troubles(ClusterAccess& access) {
    std::vector<admin::Finding> found;
    const auto group = group_of_mqtt(access);
    if (!group || !access.first().router().known_leader_of(*group)) co_return found;
    const auto survey = co_await survey_mqtt(access, {});
    if (!survey) co_return found;
    const auto warn = [&](admin::FindingCode code, const std::string& what, const char* advice) {
        found.push_back({code, access.self(), *group, std::string(kMqttKeyspace),
                         without_controls(what), advice});
    };
    if (survey->overflowing)
        warn(admin::FindingCode::MqttSessionFull,
             "the MQTT session '" + *survey->overflowing +
                 "' was full, and has dropped messages (mqtt-waiting-max, mqtt-waiting-bytes-max)",
             "Make its client receive faster, or end the session with asterias mqtt delete.");
    for (const admin::MqttSurvey::Feed& feed : survey->feeds)
        if (!feed.trouble.empty())
            warn(admin::FindingCode::MqttFeedStalled,
                 "the MQTT feed " + feed.name + " cannot move its messages: " + feed.trouble,
                 "The messages wait until the cause is removed. To give the feed another queue or "
                 "topic, run asterias mqtt feed again.");
    co_return found;
}

}  // namespace asterias::node
