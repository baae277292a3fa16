#include "sim/world/files/flip_trial.h"

#include <algorithm>

#include "base/ascii.h"
#include "edge/file/download.h"
#include "edge/file/upload.h"
#include "facet/file/codes.h"
#include "facet/file/lifecycle/rules.h"
#include "service/cluster/services.h"
#include "service/node/node.h"
#include "service/node/shard/node_shard.h"

namespace asterias::sim {
namespace {

constexpr uint32_t kFlipRounds = 6;  // two for each node, which stays within repairs-in-a-day-max
constexpr Duration kAttemptTime = seconds(5);
// Deleted files become garbage after their grace, and the nodes then sweep their fragments.
constexpr Duration kWrongLeadTime = milliseconds(file::kGraceMs) + seconds(5);
const std::string kFlipBuckets[] = {"logged", "striped"};

// The space, and for a facet's element its table, with the part of a partition.
std::string kind_of_row(const port::KeyValue& row, kv::Facet facet) {
    constexpr size_t kPartAt = 11;
    const std::string_view key = row.key.view();
    std::string kind(1, key[0]);
    if (!kv::is_element(key))
        return kind + std::string(key.substr(5, facet == kv::Facet::None ? 99 : 2));
    const std::string_view own = key.substr(kv::kElementPrefixBytes);
    if (own.empty() || facet == kv::Facet::None) return kind + (own.empty() ? " root" : "");
    kind += own[0];
    return kv::is_log(facet) && own[0] == 'p' ? kind + own[kPartAt] : kind;
}

port::Task<> store_result(port::Task<bool> work, std::shared_ptr<bool> result) {
    *result = co_await std::move(work);
}

}  // namespace

// An attempt that has ended, also with its process, no longer shares the result.
bool FlipTrial::repeat(Duration bound, const std::function<void(std::shared_ptr<bool>)>& launch) {
    const auto result = std::make_shared<bool>(false);
    const auto missing = [&] {
        if (!*result && result.use_count() == 1 && !running().empty()) launch(result);
        return *result ? "" : "success";
    };
    if (within(bound, missing).empty()) return true;
    within(world_.liveness, [&] { return result.use_count() == 1 ? "" : "the end"; });
    return *result;
}

bool FlipTrial::succeeds(Duration bound, FileWork work) {
    return repeat(bound, [&](const std::shared_ptr<bool>& result) {
        cluster_.process(any_running())->use_files([this, work, result](edge::Files& files) {
            return store_result((this->*work)(files), result);
        });
    });
}

bool FlipTrial::succeeds(Duration bound, const NodeWork& work) {
    return repeat(bound, [&](const std::shared_ptr<bool>& result) {
        cluster_.process(any_running())->use_node([work, result](node::Node& node) {
            return store_result(work(node), result);
        });
    });
}

port::Task<bool> FlipTrial::make_buckets(edge::Files& files) {
    // The rules are looked at each second, and none is due for an hour.
    const file::Lifecycle lifecycle{{{.days = 3600}}, 1000};
    for (const std::string& bucket : kFlipBuckets) {
        const file::MakeBucket make{bucket};
        const file::SetCode code{bucket, bucket == "striped" ? chunk::Code{2, 1} : chunk::Code()};
        const file::SetDocument rules{
            bucket, {file::Document::Kind::Lifecycle, members::encode(lifecycle).str()}};
        std::ignore = co_await files.ask(make);
        if (!co_await files.ask(code) || !co_await files.ask(rules)) co_return false;
    }
    co_return true;
}

// In each bucket, it uploads a file, copies one twice, and deletes one.
port::Task<bool> FlipTrial::change_files(edge::Files& files) {
    const auto any_file = [this] { return std::next(files_.begin(), prng_.below(files_.size())); };
    for (const std::string& bucket : kFlipBuckets) {
        const std::string key = std::to_string(++serial_);
        const Bytes content =
            Bytes::copy(key + std::string(file::kUnchunkedBytesMax + serial_, '.'));
        edge::Upload upload(files, edge::DataKey(), 0, {bucket});
        const file::Commit commit{{bucket, key}};
        if (!co_await upload.write(content) || !co_await upload.finish(commit)) co_return false;
        files_[{bucket, key}] = content;
        const auto [source, shared] = *any_file();
        for (const char* suffix : {"a", "b"}) {
            const file::Copy copy{{source.first, source.second}, {source.first, key + suffix}};
            if (co_await files.ask(copy)) files_[{source.first, key + suffix}] = shared;
        }
        const auto deleted = files_.extract(any_file()).key();
        const file::Remove remove{deleted.first, {deleted.second}};
        std::ignore = co_await files.ask(remove);
    }
    co_return true;
}

port::Task<bool> FlipTrial::read_files(edge::Files& files) {
    unreadable_.clear();
    for (const auto& [path, content] : files_) {
        const file::Stat stat{{path.first, path.second}};
        std::string got;
        if (const auto object = co_await files.ask(stat))
            for (edge::Download download(files, *object, {}); download.left() > 0;) {
                const auto piece = co_await download.read();
                if (!piece) break;
                got += piece->view();
            }
        if (got != content.view()) unreadable_ = path.first + "/" + path.second;
    }
    co_return unreadable_.empty();
}

// The second record replaces its predecessor in a compacted topic, so the batch is rewritten later.
void FlipTrial::append(const topic::Topic& topic) {
    const Bytes name = Bytes::copy("record " + std::to_string(++serial_));
    const std::vector<records::Record> batch{{.key = name, .value = name},
                                             {.key = Bytes::literal("latest"), .value = name}};
    const topic::Append call{{{{topic.name, 0}, records::build(batch)}}};
    ask(any_running(), topic::command_of(topic.group_of(0), call), {},
        [this, name, of = topic.name](const execute::Outcome& outcome, Fate) {
            const auto answer = kv::answer_in<topic::Positions>(outcome.reply);
            if (answer && answer->partitions.at(0).refusal == topic::Refusal::None)
                records_[of].insert(name.str());
        });
}

std::string FlipTrial::check_topic(const topic::Topic& topic) {
    const topic::Fetch fetch{{{{topic.name, 0}}}};
    const auto replies = read_all({topic::command_of(topic.group_of(0), fetch)});
    if (!replies) return "the topic " + topic.name + " cannot be read";
    const auto fetched = kv::answer_in<topic::Fetched>(replies->front()).value();
    const auto consumed = topic::consume(fetched.partitions.at(0), 0, SIZE_MAX);
    std::set<std::string> lost = records_[topic.name];
    for (const records::Record& record : consumed.value_or(topic::Consumed()).records)
        if (record.key && record.key == record.value) lost.erase(record.key->str());
    if (!lost.empty()) breach("the topic " + topic.name + " has lost its " + *lost.begin());
    return {};
}

std::string FlipTrial::store_all() {
    if (!succeeds(world_.liveness, &FlipTrial::make_buckets)) return "the buckets are not created";
    topics_ = {
        {"kept", 1, 1, {{"retention.ms", "3600000"}}},
        {"compacted", 3, 1, {{"cleanup.policy", "compact"}, {"max.compaction.lag.ms", "2000"}}}};
    for (const topic::Topic& topic : topics_)
        if (!read_all({topic::command_of(topic::Change{.after = topic})}))
            return "no topic is created";
    std::vector<kv::Command> writes;
    for (const size_t count : {2, 600}) {
        std::vector<std::string> pairs;
        pairs.reserve(2 * count);
        for (size_t i = 0; i < 2 * count; ++i)
            pairs.push_back(std::to_string(i));
        const auto key = [count](const char* type) { return type + std::to_string(count); };
        writes.insert(writes.end(),
                      {call("hset", key("hash"), pairs), call("sadd", key("set"), pairs),
                       call("zadd", key("zset"), pairs)});
        key_reads_.insert(key_reads_.end(),
                          {call("hgetall", key("hash")), call("smembers", key("set")),
                           call("zrange", key("zset"), {"0", "-1", "WITHSCORES"})});
    }
    for (const int64_t lifetime_ms : {0, 3'600'000}) {
        writes.push_back(command(kv::Op::Set, "string" + std::to_string(lifetime_ms), lifetime_ms));
        writes.back().values = {Bytes::literal("acknowledged")};
        if (lifetime_ms > 0) writes.back().flags = kv::flag::kExpire | kv::flag::kRelative;
        key_reads_.push_back(command(kv::Op::Get, "string" + std::to_string(lifetime_ms)));
    }
    auto replies = read_all(writes) ? read_all(key_reads_) : std::nullopt;
    if (!replies) return "the keys are not stored";
    key_replies_ = std::move(*replies);
    use_all();
    return {};
}

void FlipTrial::use_all() {
    for (int turn = 0; turn < 2; ++turn) {
        for (const topic::Topic& topic : topics_)
            append(topic);
        for (const kv::Command& read : key_reads_)
            ask(any_running(), read, {}, [](const execute::Outcome&, Fate) {});
        succeeds(kAttemptTime, &FlipTrial::change_files);
        succeeds(Duration(), &FlipTrial::read_files);
    }
    cluster_.world().run_for(kWrongLeadTime);
}

// No comparison covers the indexes by deadline and the samples of keys, which are derived.
port::Task<> FlipTrial::flip(node::Node& node, GroupId group) {
    node::NodeShard& home = node.member(node.member(ShardId(0)).context().home_of(group));
    port::Engine& engine = home.replicas().engine_of(group);
    const kv::Facet facet = home.known_catalogue()->of(group)->facet();
    std::map<std::string, std::vector<port::KeyValue>> kinds;
    for (const Bytes& prefix : kv::content_prefixes(group, catalogue::keyspace_of(group))) {
        if (!kv::is_element(prefix.view()) && prefix[0] != std::to_underlying(kv::Space::Data))
            continue;
        const auto rows =
            engine.snapshot()->scan(prefix.view(), kv::after_prefix(prefix).view(), {});
        for (const port::KeyValue& row : rows.value())
            if (!row.value.empty()) kinds[kind_of_row(row, facet)].push_back(row);
    }
    if (kinds.empty()) co_return;
    const auto& rows = std::next(kinds.begin(), prng_.below(kinds.size()))->second;
    const port::KeyValue& row = rows[prng_.below(rows.size())];
    std::string value = row.value.str();
    // Most of what steers a deletion stands at the beginning of a row.
    constexpr size_t kReaches[] = {1, 8, SIZE_MAX};
    const size_t at =
        prng_.below(std::min(value.size(), kReaches[prng_.below(std::size(kReaches))]));
    value[at] = static_cast<char>(value[at] ^ 1 << prng_.below(8));
    port::EngineBatch batch;
    batch.put(row.key, Bytes::copy(value));
    if (!engine.write(batch)) co_return;
    count("flips.made");
    cluster_.say("a bit flips in byte " + std::to_string(at) + " of the row " +
                 to_hex(row.key.view()) + " of group " + to_string(group));
}

// A follower has no cache that could hide the flipped bit.
void FlipTrial::flip_and_lead(uint32_t machine) {
    const auto move_leads = [this](uint32_t to) {
        return within(kAttemptTime,
                      [&] {
                          std::string missing;
                          if (!cluster_.ready({to})) return missing;
                          for (const ReplicaView& replica : cluster_.process(to)->replicas()) {
                              if (replica.leads || replica.stopped ||
                                  !std::ranges::count(groups_, replica.group))
                                  continue;
                              missing = "a leader";
                              const Operation order{Operation::What::Transfer, replica.group,
                                                    cluster_.node_of(to)};
                              cluster_.process(to)->operate(order, [](const std::string&) {});
                          }
                          return missing;
                      })
            .empty();
    };
    move_leads((machine + 1) % cluster_.machines().size());
    cluster_.expect_damage(machine);
    is_flipped_ = true;
    for (const GroupId group : groups_)
        cluster_.process(machine)->use_node(
            [this, group](node::Node& node) { return flip(node, group); });
    if (move_leads(machine)) count("flips.led");
}

port::Task<bool> FlipTrial::repair(node::Node& node) {
    bool are_equal = true;
    for (const GroupId group : groups_) {
        const node::ComparePlan plan{.notes_damage = true};
        const auto verified = co_await node.cluster().repairs().verifier().verify(group, plan);
        are_equal &= verified.report.sound.size() == cluster_.machines().size();
    }
    co_return are_equal;
}

std::string FlipTrial::check_all() {
    if (!succeeds(world_.liveness, std::bind_front(&FlipTrial::repair, this)))
        return "a flipped bit is not repaired";
    std::string missing = within(world_.liveness, [this] { return unanswered(); });
    if (missing.empty())
        missing = within(world_.liveness, [this] { return cluster_.settled(cluster_.founders()); });
    if (!missing.empty()) return missing;
    is_flipped_ = false;
    if (!succeeds(kAttemptTime, &FlipTrial::read_files))
        breach("the file " + unreadable_ + " is lost");
    for (const topic::Topic& topic : topics_)
        if (missing = check_topic(topic); !missing.empty()) return missing;
    const auto replies = read_all(key_reads_);
    if (!replies) return "the keys cannot be read";
    for (size_t i = 0; i < key_reads_.size(); ++i)
        if ((*replies)[i] != key_replies_[i])
            breach("the key " + key_reads_[i].keys[0].str() + " has changed");
    return {};
}

std::string FlipTrial::conclude() {
    std::string missing = store_all();
    for (uint32_t round = 0; round < kFlipRounds && missing.empty() && breaches().empty();
         ++round) {
        groups_.clear();
        for (const auto& keyspace : cluster_.process(any_running())->whole_catalogue()->keyspaces)
            if (keyspace.is_of_facet() || keyspace.name == kKeyspace)
                groups_.push_back(keyspace.group());
        flip_and_lead(round % cluster_.machines().size());
        use_all();
        missing = check_all();
    }
    return missing;
}

}  // namespace asterias::sim
