// Keyspaces and topics as the input of a job.
#include <algorithm>

#include "client/console/text.h"
#include "client/link.h"
#include "facet/topic_commands/api.h"
#include "tool/mapreduce/input.h"
#include "wire/errors/kinds.h"

namespace asterias::mapreduce {
namespace {

constexpr const char* kJoinedCounter = "asterias,records with line breaks or tabs made blanks";
constexpr const char* kNoStringCounter = "asterias,skipped keys that hold no string";
constexpr const char* kTombstoneCounter = "asterias,skipped tombstones";

Result<> add_record(std::string& lines, std::string_view key, std::string_view value,
                    JobState& state) {
    const size_t begin = lines.size();
    lines.append(key).append("\t").append(value);
    const bool has_breaks = key.find_first_of("\t\r\n") != std::string_view::npos ||
                            value.contains('\n') || value.contains('\r');
    for (size_t at = begin; has_breaks && at < lines.size(); ++at)
        if (lines[at] == '\n' || lines[at] == '\r' ||
            (lines[at] == '\t' && at < begin + key.size()))
            lines[at] = ' ';
    lines.push_back('\n');
    return has_breaks ? state.count(kJoinedCounter, 1) : Result<>();
}

class PartitionKeys {
public:
    PartitionKeys(const InputContext& context, std::string keyspace, std::string partition)
        : link_(*context.doors),
          state_(context.state),
          keyspace_(std::move(keyspace)),
          partition_(std::move(partition)) {}

    Result<std::string_view> operator()() {
        lines_.clear();
        while (lines_.empty() && (place_ || taken_ < keys_.size())) {
            TRY(state_.check());
            TRY(taken_ < keys_.size() ? read_values() : read_keys());
        }
        return std::string_view(lines_);
    }

private:
    static constexpr size_t kValuesBytesUsual = 1 << 20, kValuesAtOnceMost = 1024;

    Result<> read_keys() {
        const std::string prefix = keyspace_ == "default" ? "" : keyspace_ + ":";
        resp::Value page =
            TRY(link_.ask({"ASTERIAS.KEYS", keyspace_, partition_, prefix, *place_}));
        if (page.items.size() != 2) return fail(Errc::Corrupt, "the node has sent no page of keys");
        place_ = page.items[0].is_null() ? std::nullopt : std::optional(page.items[0].text.str());
        keys_ = std::move(page.items[1].items);
        taken_ = 0;
        return {};
    }

    // The number of keys per request adapts to the size of their values.
    Result<> read_values() {
        const auto keys =
            std::span(keys_).subspan(taken_, std::min(at_once_, keys_.size() - taken_));
        app::RespClient::Command command{"MGET"};
        for (const resp::Value& key : keys)
            command.push_back(key.text.str());
        const auto values = link_.ask(std::move(command));
        if (!values && keys.size() > 1 &&
            errors::is(values.error().context, errors::ReplyTooLarge)) {
            at_once_ = 1;
            return {};
        }
        if (!values) return std::unexpected(values.error());
        if (values->items.size() != keys.size())
            return fail(Errc::Corrupt, "the node has sent too few values");
        for (size_t i = 0; const resp::Value& value : values->items) {
            const std::string_view key = keys[i++].text.view();
            TRY(value.is_null() ? state_.count(kNoStringCounter, 1)
                                : add_record(lines_, key, value.text.view(), state_));
        }
        taken_ += keys.size();
        at_once_ = lines_.size() > kValuesBytesUsual ? (keys.size() + 1) / 2
                                                     : std::min(at_once_ * 2, kValuesAtOnceMost);
        return {};
    }

    app::RetryingLink link_;
    JobState& state_;
    std::string keyspace_, partition_;
    std::optional<std::string> place_ = "";
    std::vector<resp::Value> keys_;
    size_t taken_ = 0, at_once_ = 8;
    std::string lines_;
};

class PartitionRecords {
public:
    PartitionRecords(const InputContext& context, std::string topic, const api::TopicLog& log)
        : link_(*context.doors),
          state_(context.state),
          topic_(std::move(topic)),
          partition_(std::to_string(log.partition)),
          offset_(log.first),
          end_(log.stable) {}

    Result<std::string_view> operator()() {
        lines_.clear();
        while (lines_.empty() && offset_ < end_) {
            TRY(state_.check());
            TRY(read_page());
        }
        return std::string_view(lines_);
    }

private:
    Result<> read_page() {
        const resp::Value reply =
            TRY(link_.ask({"TOPIC.READ", topic_, "PARTITION", partition_, "FROM",
                           std::to_string(offset_), "COUNT", "1000"}));
        const auto page = kv::from_reply<api::TopicPage<>>(reply);
        for (const api::TopicRecord& record : page.records) {
            if (record.offset >= end_) break;
            const std::string_view key = record.key ? record.key->view() : std::string_view();
            TRY(record.value ? add_record(lines_, key, record.value->view(), state_)
                             : state_.count(kTombstoneCounter, 1));
        }
        const std::string& cursor = page.cursor;  // PARTITION:OFFSET
        const int64_t next = std::strtoll(cursor.c_str() + (cursor.find(':') + 1), nullptr, 10);
        if (next <= offset_)
            return fail(Errc::Conflict, "the partition has become shorter since the job began");
        offset_ = next;
        return {};
    }

    app::RetryingLink link_;
    JobState& state_;
    std::string topic_, partition_;
    int64_t offset_, end_;
    std::string lines_;
};

Result<resp::Value> ask_about(const Location& input, const char* command,
                              const InputContext& context) {
    auto reply = app::RetryingLink(*context.doors).ask({command, input.name});
    if (reply) return reply;
    Error& error = reply.error();
    if (errors::is(error.context, errors::NoSuchKeyspace)) error.code = Errc::NotFound;
    error.context.insert(0, "the input " + app::shown(input.text()) + ": ");
    return reply;
}

// If there are fewer partitions than workers, several mappers share each partition.
void add_partition(std::vector<Split>& splits, const Location& input, const std::string& partition,
                   Source lines, size_t mappers) {
    for (Split& split : shared_splits(input.text(), std::move(lines), mappers)) {
        split.part = "partition " + partition;
        splits.push_back(std::move(split));
    }
}

}  // namespace

Result<std::vector<Split>> keyspace_splits(const Location& keyspace, const InputContext& context) {
    const resp::Value partitions = TRY(ask_about(keyspace, "ASTERIAS.KEYS", context));
    std::vector<Split> splits;
    for (const resp::Value& number : partitions.items) {
        const std::string partition = std::to_string(number.integer);
        add_partition(splits, keyspace, partition, PartitionKeys(context, keyspace.name, partition),
                      (context.job.parallel - 1) / partitions.items.size() + 1);
    }
    return splits;
}

// Each partition gets a single mapper, which therefore sees a key's records in order.
Result<std::vector<Split>> topic_splits(const Location& topic, const InputContext& context) {
    const resp::Value info = TRY(ask_about(topic, "TOPIC.INFO", context));
    std::vector<Split> splits;
    const auto details = kv::from_reply<api::TopicDetails>(info);
    for (const api::TopicLog& log : details.logs)
        if (log.first < log.stable)
            add_partition(splits, topic, std::to_string(log.partition),
                          PartitionRecords(context, topic.name, log), 1);
    return splits;
}

}  // namespace asterias::mapreduce
