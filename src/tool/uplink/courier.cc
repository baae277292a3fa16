#include "tool/uplink/courier.h"

#include "facet/all/translate.h"
#include "facet/queue/limits.def"
#include "facet/topic/calls.h"
#include "facet/topic_commands/api.h"
#include "facet/topic_commands/requests.h"
#include "port/co_try.h"
#include "wire/errors/kinds.h"

namespace asterias::agent {
namespace {

constexpr size_t kMessageBytesMost = queue::kBodyBytesMax;

// Parses the command as a node would, so that a mistake is refused now and not days later.
Result<kv::Command> command_in(const Words& words) {
    resp::Request request;
    for (const std::string& word : words)
        request.push_back(Bytes::copy(word));
    const auto refuse = [](const std::string& why) {
        return fail(Errc::InvalidArgument, why.substr(why.find(' ') + 1));
    };
    const auto spec = resp::resolve_command(request);
    if (const auto* refused = std::get_if<resp::CommandRefused>(&spec))
        return refuse(refused->text);
    auto read =
        kv::translate(*std::get<0>(spec), request, 0, {kMessageBytesMost, kMessageBytesMost, 1});
    if (const auto* refused = std::get_if<kv::Refused>(&read)) return refuse(refused->text);
    return std::move(std::get<kv::Translated>(read).command);
}

// A leader returns these errors only if no earlier try succeeded. NOPERM and others prove nothing.
bool proves_absence(std::string_view refusal) {
    return errors::is(refusal, errors::Full, errors::NotFound, errors::TooManyQueues) ||
           refusal.ends_with(topic::describe(topic::Refusal::TooLarge)) ||
           refusal.ends_with(topic::describe(topic::Refusal::BadTime)) ||
           refusal.ends_with(topic::describe(topic::Refusal::Keyless));
}

}  // namespace

Courier::Courier(Agent& agent, std::unique_ptr<Servers> servers, uint64_t bytes_max)
    : Uplink(agent, std::move(servers), "messages wait in the spool"),
      agent_(agent),
      spool_(agent.shard(), agent.directory(), bytes_max),
      waiting_(agent.metrics().gauge("asterias_agent_spooled_messages", "Messages that wait.")) {}

port::Task<Result<void>> Courier::start() {
    auto loaded = co_await spool_.load();
    CO_TRY(loaded);
    for (const char* name : {"queue.put", "topic.append"})
        agent_.add_command(name, {2, SIZE_MAX, [this, name](Words words, Reply reply) {
                                      words.insert(words.begin(), name);
                                      scope().spawn("agent.spool",
                                                    take(std::move(words), std::move(reply)));
                                  }});
    agent_.add_command("spool", {0, 0, [this](const Words&, Reply reply) { reply(describe()); }});
    agent_.add_command("skip", {1, 1, [this](const Words& words, Reply reply) {
                                    skips_.emplace_back(words[0], std::move(reply));
                                }});
    agent_.attach(*this);
    co_return Result<void>();
}

port::Task<> Courier::take(Words words, Reply reply) {
    const auto command = command_in(words);
    if (!command) co_return reply(std::unexpected(command.error()));
    const auto number = co_await spool_.add(std::move(words));
    if (!number) co_return reply(std::unexpected(number.error()));
    reply(json::Object().add("message", *number).text());
    if (!scope().stop_requested()) tick();
}

std::vector<Spool::Key> Courier::heads() const {
    std::vector<Spool::Key> keys;
    const auto& all = spool_.entries();
    for (auto at = all.begin(); at != all.end(); at = all.upper_bound({at->first.line, UINT64_MAX}))
        keys.push_back(at->first);
    return keys;
}

std::string Courier::describe() {
    json::Array destinations;
    const auto& all = spool_.entries();
    for (const Spool::Key key : heads()) {
        const Line& line = lines_[key.line];
        destinations.add(json::Object()
                             .add("kind", line.kind)
                             .add("name", line.name)
                             .add("waiting", std::distance(all.find(key),
                                                           all.upper_bound({key.line, UINT64_MAX})))
                             .add("next", key.number)
                             .add("trouble", line.trouble));
    }
    return json::Object().add("destinations", destinations).text();
}

port::Task<> Courier::skip_wanted() {
    const auto wanted = std::exchange(skips_, {});
    for (const auto& [number, reply] : wanted) {
        const std::vector<Spool::Key> keys = heads();
        const auto key = std::ranges::find(
            keys, number, [](Spool::Key each) { return std::to_string(each.number); });
        if (key == keys.end())
            reply(fail(Errc::NotFound, "no such message is next. asterias peers spool lists them"));
        else if (const auto path = co_await spool_.set_aside(*key))
            reply(json::Object().add("file", *path).text());
        else
            reply(std::unexpected(path.error()));
    }
}

port::Task<Result<void>> Courier::round() {
    for (bool has_delivered = true; std::exchange(has_delivered, false);) {
        waiting_.set(static_cast<int64_t>(spool_.entries().size()));
        const std::vector<Spool::Key> keys = heads();
        for (const Spool::Key key : keys) {
            co_await skip_wanted();
            if (scope().stop_requested()) break;
            if (!spool_.entries().contains(key) || now() < lines_[key.line].retry_at) continue;
            const auto delivered = co_await deliver(key);
            Line& line = lines_[key.line];
            if (!delivered && line.trouble.empty())
                agent_.log().warn("messages for the " + line.kind + " " + line.name +
                                  " wait: " + delivered.error().context);
            line.trouble = delivered ? "" : delivered.error().context;
            if (!delivered) line.retry_at = now() + seconds(1);
            has_delivered |= delivered.has_value();
        }
    }
    co_await skip_wanted();
    if (spool_.entries().empty())
        std::erase_if(lines_,
                      [this](const auto& each) { return now() >= each.second.partitions_at; });
    co_return Result<void>();
}

port::Task<Result<void>> Courier::deliver(Spool::Key key) {
    auto stored = co_await spool_.read(key);
    Words words = CO_TRY(stored);
    const kv::Command command = CO_TRY(command_in(words));
    const bool is_topic = topic_commands::has_words(command);
    lines_[key.line].kind = is_topic ? "topic" : "queue";
    lines_[key.line].name = words[1];
    const bool needs_partition = is_topic && !topic_commands::request_in(command).partition;

    Spool::Attempt attempt = spool_.entries().at(key).attempt;
    const bool is_first_try = attempt.sequence == 0;
    if (is_first_try) {
        // Each run of the agent uses its own client ids, so copies of an empty spool share none.
        attempt = {agent_.self().life ^ key.line, ++last_sequence_};
        if (needs_partition) {
            auto chosen =
                co_await choose_partition(key, topic_commands::request_in(command).record.key);
            attempt.partition = CO_TRY(chosen);
        }
        auto noted = co_await spool_.note(key, attempt);
        CO_TRY(noted);
    }
    if (needs_partition)
        words.insert(words.end(), {"PARTITION", std::to_string(attempt.partition)});
    words.insert(words.begin(), {"ASTERIAS.REQUEST", "agent-" + std::to_string(attempt.client),
                                 std::to_string(attempt.sequence)});
    const auto reply = co_await servers().call(std::move(words));
    if (reply) co_return co_await spool_.remove(key);
    const Error& error = reply.error();
    if (error.code == Errc::Conflict && (is_first_try || proves_absence(error.context)))
        std::ignore = co_await spool_.note(key, {});
    co_return std::unexpected(error);
}

// Fixes the partition here, because a node would pick another one on a retry if the topic grew.
port::Task<Result<uint64_t>> Courier::choose_partition(Spool::Key key,
                                                       std::optional<Bytes> record_key) {
    if (now() >= lines_[key.line].partitions_at) {
        const Words question{"TOPIC.INFO", lines_[key.line].name};
        auto answered = co_await servers().call(question);
        const resp::Value info = CO_TRY(answered);
        lines_[key.line].partitions = std::max(1, kv::from_reply<api::TopicRow>(info).partitions);
        lines_[key.line].partitions_at = now() + seconds(5);
    }
    const int32_t count = lines_[key.line].partitions;
    co_return record_key ? topic_commands::partition_of_key(record_key->view(), count)
                         : agent_.shard().entropy().next() % count;
}

}  // namespace asterias::agent
