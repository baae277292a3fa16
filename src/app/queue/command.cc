// asterias queue: the commands QUEUE.*, EXCHANGE.*, VHOST.* and POLICY.*, over any Redis port.
#include <algorithm>
#include <cstdio>

#include "app/queue/operations.h"
#include "client/console/json_output.h"
#include "client/console/private_file.h"
#include "client/console/text.h"
#include "client/keys.h"
#include "client/reply_map.h"
#include "facet/queue/api.h"
#include "facet/queue/requests.h"

namespace asterias::app {
namespace {

using resp::CommandId;
using QueueWords = RespClient::Command;
using TextRows = std::vector<std::vector<std::string>>;

constexpr Duration kBeyondWait = seconds(10);
constexpr size_t kBodyColumns = 60;

// Formats a time as "250 ms", "90 s" or "15 min", in the largest unit that fits at least twice.
std::string span_text(int64_t ms) {
    for (const auto& [unit, name] :
         {std::pair{86'400'000, " days"}, {3'600'000, " h"}, {60'000, " min"}, {1000, " s"}})
        if (ms >= int64_t{2} * unit) return std::to_string(ms / unit) + name;
    return std::to_string(ms) + " ms";
}

// Four fields are JSON text, and `history` is an array of maps.
json::Object queue_object_in(const resp::Value& map) {
    return object_of_map(map, [](json::Object& object, auto name, const resp::Value& value) {
        if (name == "history")
            object.add(name, json::Array::of(value.items, queue_object_in));
        else if (name == "properties" || name == "arguments" || name == "definition" ||
                 name == "effective_policy")
            object.add(name, json::Raw{value.text.view()});
        else
            object.merge(bytes_field(name, value.text.view()));
    });
}

std::string cell_of(const resp::Value& map, std::string_view field) {
    const resp::Value& value = part_of(map, field);
    if (value.is_null()) return "none";
    if (field == "oldest_ms" && kv::from_reply<api::QueueRow>(map).ready == 0) return "-";
    if (field == "oldest_ms" || field == "age_ms" || field == "held_ms")
        return span_text(value.integer);
    if (field.ends_with("bytes")) return size_text(static_cast<uint64_t>(value.integer));
    if (field == "body")
        return cut(shown(value.text.view().substr(0, 2 * kBodyColumns)), kBodyColumns);
    if (field != "history") return shown(text_in(map, field));
    std::string text;
    for (const api::QueueDeath& death : kv::rows_from_reply<api::QueueDeath>(value))
        text += (text.empty() ? "" : ", ") + death.reason.str() + " in " +
                shown(death.queue.view()) + " (" + std::to_string(death.count) + ")";
    return text.empty() ? "-" : text;
}

struct QueueListing {
    CommandId command;
    const char* what;
    std::vector<std::string> fields;  // none if each item is a name
    const char* cursor;               // the field for AFTER, or null if there is only one page
};

const QueueListing* listing_of(CommandId command) {
    static const QueueListing kListings[] = {
        {CommandId::QueueList,
         "queues",
         {"name", "ready", "delayed", "unacked", "consumers", "oldest_ms", "bytes"},
         "name"},
        {CommandId::QueuePeek,
         "messages",
         {"id", "age_ms", "deliveries", "history", "body"},
         nullptr},
        {CommandId::ExchangeList, "exchanges", {"name", "type", "bindings", "arguments"}, "name"},
        {CommandId::ExchangeBindings,
         "bindings",
         {"pattern", "kind", "destination", "arguments"},
         "cursor"},
        {CommandId::AmqpConnections,
         "connections",
         {"name", "node", "user", "vhost", "client", "channels", "age_ms"},
         nullptr},
        {CommandId::AmqpHolders,
         "holders",
         {"connection", "user", "client", "channel", "consumer", "unacked", "oldest_id", "held_ms"},
         nullptr},
        {CommandId::PolicyList,
         "policies",
         {"name", "pattern", "apply_to", "priority", "definition"},
         "name"},
        {CommandId::VhostList, "vhosts", {}, ""},
    };
    const auto* found = std::ranges::find(kListings, command, &QueueListing::command);
    return found == std::end(kListings) ? nullptr : found;
}

Result<std::string> read_message() {
    std::string body = TRY(read_input("-", queue::kBodyBytesMax));
    if (body.size() <= queue::kBodyBytesMax) return body;
    return fail(Errc::InvalidArgument,
                "a message has at most 16777216 bytes (queue-message-bytes-max)");
}

Result<QueueWords> words_for(const PortOptions& options) {
    PortValues given = options.given;
    if (options.command->has_body() && !given.contains("body"))
        given["body"] = {TRY(read_message())};
    return words_of(*options.command, given);
}

class QueueCommand {
public:
    QueueCommand(const PortOptions& options, const Caller& caller, RespClient client)
        : options_(options), caller_(caller), client_(std::move(client)) {}

    int run(const QueueWords& words) {
        const CommandId command = options_.command->id;
        if (const QueueListing* listing = listing_of(command)) return list(*listing, words);
        if (command == CommandId::QueueInfo) return describe(words);
        if (command == CommandId::QueueTake) return take(words);
        if (command == CommandId::QueueRetry) return retry();
        const Replied reply = ask(words, Effect::Changes);
        return reply ? report(reply->integer) : reply.error();
    }

private:
    bool has(const char* argument) const { return options_.given.contains(argument); }
    const std::string& name() const { return options_.given.at("name")[0]; }
    uint64_t number(const char* argument, uint64_t otherwise) const {
        return has(argument) ? std::stoull(options_.given.at(argument)[0]) : otherwise;
    }

    Replied ask(const QueueWords& words, Effect effect) {
        return checked(client_.call(words), effect, caller_);
    }

    int report(int64_t count) const {
        const PortOperation& operation = *options_.operation;
        const std::string_view field = operation.field;
        const bool is_done = count != 0 || !*operation.not_done;
        std::string sentence;
        for (std::string_view rest = is_done ? operation.done : operation.not_done;
             !rest.empty();) {
            const bool is_plural = rest.starts_with("(s)");
            sentence += is_plural        ? std::string(count != 1, 's')
                        : rest[0] == '#' ? std::to_string(count)
                        : rest[0] == '%' ? shown(name())
                                         : std::string(1, rest[0]);
            rest.remove_prefix(is_plural ? 3 : 1);
        }
        if (!is_done && field != "new") return caller_.fail(kCheckFailed, sentence);
        json::Object result = bytes_field("name", name());
        if (field == "new" || field == "removed")
            result.add(field, is_done);
        else if (!field.empty())
            result.add(field, count);
        options_.json ? print_json(result) : void(std::puts(sentence.c_str()));
        return kDone;
    }

    int list(const QueueListing& listing, const QueueWords& first) {
        json::Array all;
        TextRows rows(1);
        for (const std::string& field : listing.fields)
            rows[0].push_back(field.substr(0, field.find("_ms")));
        if (listing.fields.empty()) rows[0] = {"name"};
        const auto read = [this](const QueueWords& words) { return ask(words, Effect::Reads); };
        const Replied page =
            listing.cursor ? all_pages(first, listing.cursor, queue::kCountMax, read) : read(first);
        if (!page) return page.error();
        for (const resp::Value& item : page->items) {
            const bool is_name = listing.fields.empty();
            is_name ? all.add(json::Data{item.text.view()}) : all.add(queue_object_in(item));
            rows.emplace_back(is_name, shown(item.text.view()));
            for (const std::string& field : listing.fields)
                rows.back().push_back(cell_of(item, field));
        }
        if (options_.json)
            print_json(json::Object().add(listing.what, all));
        else if (all.empty())
            std::printf("There are no %s.\n", listing.what);
        else
            std::fputs(table_text(rows).c_str(), stdout);
        return kDone;
    }

    int describe(const QueueWords& words) {
        const Replied info = ask(words, Effect::Reads);
        if (!info) return info.error();
        TextRows rows;
        for (size_t i = 0; i < info->items.size(); i += 2) {
            const std::string field = info->items[i].text.str();
            rows.push_back({field == "oldest_ms" ? "oldest" : field, cell_of(*info, field)});
        }
        options_.json ? print_json(queue_object_in(*info))
                      : void(std::fputs(table_text(rows).c_str(), stdout));
        return kDone;
    }

    int take(const QueueWords& words) {
        client_.set_timeout(milliseconds(number("--wait", 0)) + kBeyondWait);
        const Replied taken = ask(words, Effect::Changes);
        if (!taken) return taken.error();
        QueueWords ack{"queue.ack", name()};
        for (const api::QueueMessage& message : kv::rows_from_reply<api::QueueMessage>(*taken)) {
            const std::string& receipt = ack.emplace_back(message.receipt.value_or(Bytes()).str());
            const std::string_view body = message.body.view();
            if (options_.json) continue;
            if (!has("--ack"))
                has("--raw") ? std::fprintf(stderr, "%s\n", receipt.c_str())
                             : std::printf("%s\t", receipt.c_str());
            has("--raw") ? void(std::fwrite(body.data(), 1, body.size(), stdout))
                         : void(std::puts(shown(body).c_str()));
        }
        if (options_.json)
            print_json(
                json::Object().add("messages", json::Array::of(taken->items, queue_object_in)));
        if (taken->items.empty()) {
            caller_.tell("no message is ready in " + shown(name()));
            return kCheckFailed;
        }
        if (std::fflush(stdout) != 0 || std::ferror(stdout)) {
            caller_.tell("the output cannot be written; the messages return after their lease");
            return kFailed;
        }
        if (!has("--ack")) return kDone;
        const Replied acked = ask(ack, Effect::Changes);
        return acked ? kDone : acked.error();
    }

    // Moves only as many messages as were ready at first, so it ends even if they fail again.
    int retry() {
        const Replied info = ask({"queue.info", name()}, Effect::Reads);
        if (!info) return info.error();
        const auto details = kv::from_reply<api::QueueDetails>(*info);
        const uint64_t wanted = std::min(details.ready, number("--count", UINT64_MAX));
        const std::string dead = details.dead_letter_queue.value_or(Bytes()).str();
        if (!details.has_dead_letters && !dead.empty() && details.dead > 0)
            caller_.tell("the dead letters of " + shown(name()) + " are in " + shown(dead) +
                         "; name that queue to send them back");
        uint64_t sent = 0;
        while (sent < wanted) {
            const std::string count = std::to_string(std::min(wanted - sent, queue::kCountMax));
            const Replied some = ask({"queue.retry", name(), "COUNT", count}, Effect::Changes);
            if (!some && sent > 0)
                caller_.tell("before that, it has sent back " + count_text(sent, "message"));
            if (!some) return some.error();
            if (some->integer == 0) break;
            sent += static_cast<uint64_t>(some->integer);
        }
        return report(static_cast<int64_t>(sent));
    }

    const PortOptions& options_;
    const Caller& caller_;
    RespClient client_;
};

}  // namespace

int run_queue(const PortOptions& options) {
    const std::string command(options.command->cli);
    const Caller caller{command.c_str(), "--node", options.json};
    if (options.json && options.given.contains("--raw"))
        return caller.fail(kUsage, "--raw and --json exclude each other");
    const auto words = words_for(options);
    if (!words) return caller.fail(kUsage, words.error().context);
    auto doors = RedisDoors::make(options.access, caller);
    if (!doors) return doors.error();
    auto client = doors->enter();
    return client ? QueueCommand(options, caller, std::move(*client)).run(*words) : client.error();
}

}  // namespace asterias::app
