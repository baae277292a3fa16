#include "facet/ap/rules.h"

#include <algorithm>

#include "core/dynamo/effects.h"
#include "core/store/arguments.h"
#include "core/store/calls.h"
#include "core/store/command.h"

namespace asterias::ap {
namespace {

using crdt::Effect;
using kv::Op;

bool has_version(const kv::Command& command) {
    const auto& batch = command.batch;
    return command.op == Op::Batch && batch.size() == 2 && batch[1].op == Op::Version &&
           batch[0].op != Op::Version && batch[0].op != Op::IfVersion && batch[0].op != Op::Flush &&
           batch[0].keys == batch[1].keys && batch[0].database == batch[1].database;
}

kv::Reply needs_coordination(std::string_view reason) {
    return kv::error_of(
        "COORDINATION nothing was done: this keyspace has the mode ap, and the command needs "
        "coordination: " +
            std::string(reason) + ". Keep such keys in a keyspace of the mode cp",
        errors::Plain);
}

std::optional<kv::Reply> excess_of(const kv::Command& command) {
    const auto too_large = [](const char* what, size_t most, const char* limit,
                              errors::Kind kind = errors::ValueTooLarge) {
        return kv::error_of("ERR in a keyspace of the mode ap, " + std::string(what) + " at most " +
                                std::to_string(most) + " (" + limit + ")",
                            kind);
    };
    if (command.op == Op::Call && command.values.size() > kWriteArgumentsMax)
        return too_large("the number of a write's arguments is", kWriteArgumentsMax,
                         "ap-command-arguments-max", errors::OverLimit);
    size_t bytes = 0;
    for (const Bytes& value : command.values) {
        // The key is stored again with each value, so its size counts once per value.
        bytes += value.size() + command.keys[0].size();
        if (value.size() > kCellValueBytesMax)
            return too_large("the bytes of a value are", kCellValueBytesMax, "ap-value-bytes-max");
    }
    if (command.op == Op::Call && bytes > kWriteBytesMax)
        return too_large("the bytes of a write, with its key for each argument, are",
                         kWriteBytesMax, "ap-command-bytes-max");
    return std::nullopt;
}

bool is_conditional(const kv::Command& command) {
    namespace flag = kv::flag;
    if (name_of(command) == "zadd") return score_options(command).is_conditional;
    return (command.flags & (flag::kNx | flag::kXx | flag::kGet | flag::kGt | flag::kLt)) != 0;
}

}  // namespace

const kv::Command& main_of(const kv::Command& command) {
    return has_version(command) ? command.batch.front() : command;
}

std::string_view name_of(const kv::Command& command) {
    constexpr std::pair<Op, std::string_view> kNames[] = {
        {Op::Set, "set"},           {Op::MSet, "mset"},
        {Op::Del, "del"},           {Op::IncrBy, "incrby"},
        {Op::ExpireAt, "expire"},   {Op::Persist, "persist"},
        {Op::Append, "append"},     {Op::IncrByFloat, "incrbyfloat"},
        {Op::SetRange, "setrange"},
    };
    for (const auto& [op, name] : kNames)
        if (op == command.op) return name;
    const kv::CallRow* row = command.op == Op::Call ? kv::find_call(command.number) : nullptr;
    return row ? row->name : "";
}

std::optional<kv::Reply> refusal_of(const kv::Command& whole) {
    const kv::Command& command = main_of(whole);
    const auto because = [](Effect effect) {
        return needs_coordination(crdt::row_of(effect).reason);
    };
    if (!whole.fence.empty()) return needs_coordination("a fencing token orders all writers");
    if (!whole.request.client.empty())
        return needs_coordination("a request that takes effect once needs one place that knows it");
    const kv::CallRow* call = command.op == Op::Call ? kv::find_call(command.number) : nullptr;
    // DUMP is flagged `unnamed_keys`, but reads only its one named key, so it is allowed.
    const bool has_unnamed_keys = call && call->unnamed_keys && name_of(command) != "dump";
    if (command.op == Op::Batch || command.op == Op::Version || has_unnamed_keys)
        return because(Effect::Transaction);
    if (command.is_write()) {
        const crdt::EffectRow* row = crdt::row_listing(name_of(command));
        if (!row || is_conditional(command)) return because(Effect::Decides);
        if (!row->merges) return because(row->effect);
        return excess_of(command);
    }
    const bool splits = command.op == Op::MGet || command.op == Op::Exists;
    if (command.keys.size() == 1 || splits) return std::nullopt;
    return needs_coordination("its keys lie on different nodes");
}

bool removes(const kv::Command& whole) {
    const kv::Command& command = main_of(whole);
    if (command.op != Op::Call)
        return command.op == Op::Del || command.op == Op::ExpireAt || command.op == Op::Persist;
    const std::string_view name = name_of(command);
    return name == "hdel" || name == "srem" || name == "zrem";
}

Kind kind_written_by(const kv::Command& whole) {
    const kv::Command& command = main_of(whole);
    if (command.op != Op::Call) return removes(command) ? Kind::None : Kind::String;
    const std::string_view name = name_of(command);
    return name.starts_with('h') ? Kind::Hash : name.starts_with('s') ? Kind::Set : Kind::SortedSet;
}

std::vector<Bytes> parts_of(const kv::Command& whole) {
    struct ByElement {
        Kind kind;
        std::string_view names;
        size_t first = 0, step = 1;  // the positions of the element names among the values
    };
    constexpr ByElement kByElement[] = {
        {Kind::Hash, " hget hmget hexists hstrlen hdel "},
        {Kind::Hash, " hset hmset hincrby hincrbyfloat ", 0, 2},
        {Kind::Set, " sismember smismember srem sadd "},
        {Kind::SortedSet, " zscore zmscore zrem "},
        {Kind::SortedSet, " zadd zincrby ", 1, 2},
    };
    // Each element's ID repeats the key, so above these limits comparing the whole key is cheaper.
    constexpr size_t kPartsMost = 1024, kPartBytesMost = 256 * 1024;
    const kv::Command& command = main_of(whole);
    const Bytes key = key_id(command.database, command.keys[0].view());
    const std::vector<Bytes>& values = command.values;
    if (command.op != Op::Call || values.size() > std::min(kPartsMost, kPartBytesMost / key.size()))
        return {key};
    const std::string word = " " + std::string(name_of(command)) + " ";
    for (const auto& [kind, names, first, step] : kByElement) {
        if (!names.contains(word)) continue;
        std::vector<Bytes> parts;
        for (size_t i = first + (word == " zadd " ? score_options(command).words : 0);
             i < values.size(); i += step)
            parts.push_back(cell_id(key, kind, values[i].view()));
        return parts;
    }
    return {key};
}

ScoreOptions score_options(const kv::Command& zadd) {
    ScoreOptions options;
    for (const Bytes& word : zadd.values) {
        bool* const flag = kv::is_word(word, "nx") || kv::is_word(word, "xx")
                               ? &options.is_conditional
                           : kv::is_word(word, "gt")   ? &options.greater
                           : kv::is_word(word, "lt")   ? &options.less
                           : kv::is_word(word, "ch")   ? &options.changed
                           : kv::is_word(word, "incr") ? &options.adds
                                                       : nullptr;
        if (!flag) break;
        *flag = true;
        ++options.words;
    }
    options.is_conditional |= options.adds && (options.greater || options.less);
    return options;
}

}  // namespace asterias::ap
