#include "sim/world/workload/elements.h"

#include "base/check.h"

namespace asterias::sim {
namespace {

struct Commands {
    const char *get, *set, *add, *del, *incr, *get_some, *get_all;
};
constexpr Commands kHash{"HGET", "HSET", "HSETNX", "HDEL", "HINCRBY", "HMGET", "HGETALL"};
constexpr Commands kSet{"SISMEMBER", "SADD", "SADD", "SREM", "", "SMISMEMBER", "SMEMBERS"};
constexpr Commands kSortedSet{"ZSCORE", "ZADD", "ZADD", "ZREM", "ZINCRBY", "ZMSCORE", "ZRANGE"};

const char* name_of(const Op& op, const Commands& commands) {
    switch (op.kind) {
        case OpKind::Get:
            return commands.get;
        case OpKind::MGet:
            return is_whole(op) ? commands.get_all : commands.get_some;
        case OpKind::Set:
        case OpKind::MSet:
            return commands.set;
        case OpKind::SetNx:
            return commands.add;
        case OpKind::Incr:
            return commands.incr;
        case OpKind::Del:
            return commands.del;
        case OpKind::Wipe:
            return is_whole(op) ? "DEL" : commands.del;
        case OpKind::SetPx:
        case OpKind::Push:
        case OpKind::Pop:
        case OpKind::Txn:
        case OpKind::Transfer:
            break;
    }
    CHECK(false, "no workload asks this of an element");
    return "";
}

std::vector<std::string> queue_command(const Op& op) {
    const std::string& key = op.keys[0];
    if (op.kind == OpKind::Push) return {"RPUSH", key, op.arguments[0]};
    if (op.kind == OpKind::Get) return {"LRANGE", key, "0", "-1"};
    if (op.keys.size() > 1) return {"LMOVE", key, op.keys[1], "LEFT", "RIGHT"};
    return {"LPOP", key};
}

}  // namespace

Holder holder_of(std::string_view key) {
    key.remove_prefix(key.find(':') + 1);
    if (key.starts_with("hashes")) return Holder::Hash;
    if (key.starts_with("sets")) return Holder::Set;
    if (key.starts_with("sorted_sets")) return Holder::SortedSet;
    return key.starts_with("queues") ? Holder::Queue : Holder::None;
}

bool is_whole(const Op& op) {
    return (op.kind == OpKind::MGet || op.kind == OpKind::Wipe) && op.keys.size() != 2;
}

std::string collection_in(const Op& op) {
    const std::string& key = op.keys[0];
    return holder_of(key) == Holder::Queue ? key : key.substr(0, key.rfind('-'));
}

std::vector<std::string> element_command(const Op& op) {
    const Holder holder = holder_of(op.keys[0]);
    if (holder == Holder::Queue) return queue_command(op);
    const bool scores = holder == Holder::SortedSet;
    std::vector<std::string> words{name_of(op, holder == Holder::Hash ? kHash
                                               : scores               ? kSortedSet
                                                                      : kSet),
                                   collection_in(op)};
    if (is_whole(op)) {
        if (scores && op.kind == OpKind::MGet) words.insert(words.end(), {"0", "-1", "WITHSCORES"});
        return words;
    }
    if (scores && op.kind == OpKind::SetNx) words.emplace_back("NX");
    for (size_t i = 0; i < op.keys.size(); ++i) {
        words.push_back(op.keys[i].substr(op.keys[i].rfind('-') + 1));
        if (op.arguments.empty() || holder == Holder::Set) continue;
        words.insert(words.end() - (scores ? 1 : 0), op.arguments[i]);
    }
    return words;
}

}  // namespace asterias::sim
