// Makes the words of the command, and runs the operations that are one change.
#include <algorithm>
#include <chrono>
#include <cstdio>

#include "app/topic/operations.h"
#include "app/topic/session.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/reply_map.h"

namespace asterias::app {
namespace {

std::unexpected<Error> wrong_use(std::string why) {
    return fail(Errc::InvalidArgument, std::move(why));
}

// Returns the position given by --from, --to, --since or --last, or an empty string.
Result<std::string> position_in(const PortOptions& options) {
    std::string position, given_by;
    for (const std::string name : {"--from", "--to", "--since", "--last"}) {
        const auto given = options.given.find(name);
        if (given == options.given.end()) continue;
        if (!given_by.empty()) return wrong_use(given_by + " and " + name + " exclude each other");
        given_by = name;
        position = given->second[0];
    }
    if (given_by == "--last") return "-" + position;
    if (given_by != "--since") return position;
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    const int64_t then = now / std::chrono::milliseconds(1) - std::stoll(position);
    return "@" + std::to_string(std::max<int64_t>(then, 0));
}

// Turns options into topic settings, and puts them first so that --set overrides them.
Result<> add_settings(PortValues& given) {
    std::vector<std::string> settings;
    if (const auto time = given.find("--retention"); time != given.end()) {
        if (time->second[0].find_first_not_of("0123456789") == std::string::npos)
            return wrong_use("--retention takes a time with a unit, such as 12h or 30d, or -1");
        settings.push_back("retention.ms=" + time->second[0]);
    }
    if (const auto size = given.find("--retention-bytes"); size != given.end())
        settings.push_back("retention.bytes=" + size->second[0]);
    if (given.contains("--compact")) settings.emplace_back("cleanup.policy=compact");
    given["--set"].insert(given["--set"].begin(), settings.begin(), settings.end());
    return {};
}

// Builds the request. For an append without a value, the value argument is left empty.
Result<RespClient::Command> topic_words_for(const PortOptions& options,
                                            const std::string& position) {
    using enum resp::CommandId;
    const resp::CommandId command = options.command->id;
    if ((command == TopicReset || command == TopicTrim) && position.empty())
        return wrong_use("give the position with --to, --since or --last");
    PortValues given = options.given;
    TRY(add_settings(given));
    given["position"] = {position};
    // The record reader adds --from and --wait itself, for each page.
    given.erase("--from");
    given.erase("--wait");
    RespClient::Command words = TRY(words_of(*options.command, given));
    if (command == TopicAlter && words.size() == 2)
        return wrong_use("give at least one thing to change, such as --partitions or --retention");
    return words;
}

int make_topic_change(TopicSession& session, std::string_view verb) {
    const Replied reply = session.ask(session.words, Effect::Changes);
    if (!reply) return reply.error();
    const std::string name = shown(session.text("name")), cursor = reply->text.str();
    const std::string group = session.has("group") ? shown(session.text("group")) : "";
    json::Object result = bytes_field("name", session.text("name"));
    std::string sentence = (verb == "alter" ? "Changed the topic " : "Deleted the topic ") + name;
    if (verb == "create") {
        result.add("new", reply->integer != 0);
        sentence =
            reply->integer ? "Created the topic " + name : "The topic " + name + " exists already";
    } else if (verb == "forget") {
        if (reply->integer == 0)
            return session.caller.fail(kCheckFailed,
                                       "the group " + group + " has no offsets for " + name);
        result.add("offsets", reply->integer);
        sentence = "Deleted the offsets of " + group + " for " + name;
    } else if (verb == "reset" || verb == "trim") {
        result.add("cursor", cursor);
        sentence = verb == "trim" ? "The topic " + name + " begins at " + cursor
                                  : "The group " + group + " resumes at " + cursor;
    }
    session.options.json ? print_json(result) : void(std::printf("%s.\n", sentence.c_str()));
    return kDone;
}

json::Object header_object_in(const resp::Value& name, const resp::Value& value) {
    json::Object header = bytes_field("name", name.text.view());
    value.is_null() ? header.add("value", nullptr)
                    : header.merge(bytes_field("value", value.text.view()));
    return header;
}

}  // namespace

json::Object topic_object_in(const resp::Value& map) {
    return object_of_map(map, [](json::Object& object, auto name, const resp::Value& value) {
        if (name == "settings") {
            object.add(name, topic_object_in(value));
        } else if (name == "headers") {
            json::Array headers;
            for (size_t at = 0; at + 1 < value.items.size(); at += 2)
                headers.add(header_object_in(value.items[at], value.items[at + 1]));
            object.add(name, headers);
        } else if (value.kind == resp::ValueKind::Array) {
            object.add(name, json::Array::of(value.items, topic_object_in));
        } else {
            object.merge(bytes_field(name, value.text.view()));
        }
    });
}

int run_topic(const PortOptions& options) {
    const std::string command(options.command->cli), verb = command.substr(command.find(' ') + 1);
    const Caller caller{command.c_str(), "--node", options.json};
    if (options.json && options.given.contains("--values"))
        return caller.fail(kUsage, "--values and --json exclude each other");
    const auto position = position_in(options);
    if (!position) return caller.fail(kUsage, position.error().context);
    auto words = topic_words_for(options, *position);
    if (!words) return caller.fail(kUsage, words.error().context);
    auto doors = RedisDoors::make(options.access, caller);
    if (!doors) return doors.error();
    auto client = doors->enter();
    if (!client) return client.error();
    TopicSession session{options, caller, *doors, std::move(*client), std::move(*words)};
    if (verb == "append") return append_records(session);
    if (verb == "read") return read_records(session, *position);
    if (verb == "list") return list_topics(session);
    if (verb == "describe") return describe_topic(session);
    if (verb == "groups") return list_topic_groups(session);
    return make_topic_change(session, verb);
}

}  // namespace asterias::app
