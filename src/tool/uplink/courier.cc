#include "tool/uplink/courier.h"

#include <ranges>

#include "base/hash.h"
#include "facet/all/translate.h"
#include "facet/queue/limits.def"
#include "facet/topic/calls.h"
#include "facet/topic_commands/api.h"
#include "facet/topic_commands/requests.h"
#include "port/co_try.h"
#include "service/agent/calls.h"
#include "tool/uplink/uplink.h"
#include "wire/errors/kinds.h"
#include "wire/members.h"

namespace asterias::agent {
namespace {

constexpr uint64_t kBlockBytes = 4096;

struct Spooled {
    Words command;
    WIRE_FIELDS(command)
};

std::string file_name(Spool::Key key, const Spool::Entry& entry) {
    std::string name = std::to_string(key.number);
    const auto [client, sequence, partition] = entry.attempt;
    for (const uint64_t part : {key.line, entry.bytes, client, sequence, partition})
        name += "-" + std::to_string(part);
    return name;
}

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

Spool::Spool(port::Shard& shard, std::string parent, uint64_t bytes_max)
    : shard_(shard),
      parent_(std::move(parent)),
      directory_(parent_ + "/spool"),
      bytes_max_(bytes_max) {}

port::Task<Result<void>> Spool::load() {
    port::Disk& disk = shard_.disk();
    auto made = co_await disk.create_directories(directory_);
    if (made) made = co_await disk.sync_directory(parent_);
    CO_TRY(made);
    // The parent may be new too, or lie in a directory that this user cannot read.
    std::ignore =
        co_await disk.sync_directory(parent_.substr(0, std::max<size_t>(1, parent_.rfind('/'))));
    co_await sync();  // a killed run may have renamed a file
    auto listed = co_await disk.list(directory_);
    const std::vector<std::string> names = CO_TRY(listed);
    for (const std::string& name : names) {
        if (name.ends_with(".new")) std::ignore = co_await disk.remove(directory_ + "/" + name);
        std::vector<uint64_t> parts;
        for (const auto part : std::views::split(name, '-'))
            parts.push_back(number_of({part.begin(), part.end()}).value_or(0));
        parts.resize(6);
        const Key key{parts[1], parts[0]};
        const Entry entry{parts[2], {parts[3], parts[4], parts[5]}};
        last_number_ = std::max(last_number_, key.number);
        if (file_name(key, entry) == name && entries_.emplace(key, entry).second)
            bytes_ += entry.bytes;
    }
    co_return Result<void>();
}

std::string Spool::path_of(Key key) const {
    return directory_ + "/" + file_name(key, entries_.at(key));
}

port::Task<> Spool::sync() {
    if (const auto synced = co_await shard_.disk().sync_directory(directory_); !synced)
        shard_.fatal(synced.error().context.c_str());
}

port::Task<Result<uint64_t>> Spool::add(Words command) {
    const Key key{stable_hash(command[0] + " " + command[1]), ++last_number_};
    const Bytes content = framed(members::encode(Spooled{std::move(command)}));
    const Entry entry{(content.size() + kBlockBytes - 1) / kBlockBytes * kBlockBytes};
    if (bytes_ + entry.bytes > bytes_max_)
        co_return fail(
            Errc::NoSpace,
            "the spool is full (--spool-size). Run asterias peers spool to see what waits");
    bytes_ += entry.bytes;
    const std::string name = file_name(key, entry);
    const auto written = co_await port::replace_file(shard_.disk(), directory_, name, content);
    if (written) {
        entries_.emplace(key, entry);
        co_return key.number;
    }
    bytes_ -= entry.bytes;
    for (const char* ending : {".new", ""})
        std::ignore = co_await shard_.disk().remove(directory_ + "/" + name + ending);
    co_return std::unexpected(written.error());
}

port::Task<Result<Words>> Spool::read(Key key) {
    const std::string path = path_of(key);
    auto file = co_await port::read_file(shard_.disk(), path);
    auto spooled = unframed(CO_TRY(file)).and_then(members::decode<Spooled>);
    if (!spooled || spooled->command.size() < 2)
        co_return fail(Errc::Corrupt, path + " is damaged, or from a later version");
    co_return std::move(spooled->command);
}

port::Task<Result<void>> Spool::note(Key key, Attempt attempt) {
    const Entry next{entries_.at(key).bytes, attempt};
    auto renamed =
        co_await shard_.disk().rename(path_of(key), directory_ + "/" + file_name(key, next));
    CO_TRY(renamed);
    entries_.at(key) = next;
    co_await sync();
    co_return Result<void>();
}

port::Task<Result<void>> Spool::remove(Key key) {
    const auto removed = co_await shard_.disk().remove(path_of(key));
    if (removed) bytes_ -= entries_.extract(key).mapped().bytes;
    co_return removed;
}

port::Task<Result<std::string>> Spool::set_aside(Key key) {
    const std::string path = directory_ + "/" + std::to_string(key.number) + "-skipped";
    auto renamed = co_await shard_.disk().rename(path_of(key), path);
    if (!renamed && renamed.error().code != Errc::NotFound) CO_TRY(renamed);
    bytes_ -= entries_.extract(key).mapped().bytes;
    co_await sync();
    co_return path;
}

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
        const Words question = api::TopicInfo{lines_[key.line].name};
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
