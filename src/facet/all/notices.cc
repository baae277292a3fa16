#include "facet/all/notices.h"

#include <algorithm>
#include <map>
#include <set>

#include "core/store/calls.h"
#include "proto/resp/arguments.h"

namespace asterias::kv {
namespace {

using namespace std::string_view_literals;

// Maps a command to the name of its event, where the two names differ.
constexpr std::pair<std::string_view, std::string_view> kEventNames[] = {
    {"blpop", "lpop"},       {"brpop", "rpop"},        {"bzpopmax", "zpopmax"},
    {"bzpopmin", "zpopmin"}, {"hexpireat", "hexpire"}, {"hgetdel", "hdel"},
    {"hmset", "hset"},       {"hpexpire", "hexpire"},  {"hpexpireat", "hexpire"},
    {"hsetex", "hset"},      {"hsetnx", "hset"},       {"lpushx", "lpush"},
    {"rpushx", "rpush"},     {"sort", "sortstore"},    {"zincrby", "zincr"},
    {"hgetex", "hexpire"},
};
// The events that can occur on keys of any type.
constexpr std::string_view kGenericNames[] = {"del",       "expire",    "persist",
                                              "restore",   "copy_to",   "rename_from",
                                              "rename_to", "move_from", "move_to"};

char family_of(std::string_view name, Type type) {
    if (std::ranges::count(kGenericNames, name) > 0) return 'g';
    constexpr std::pair<std::string_view, char> kFamilies[] = {{"hash", 'h'},   {"list", 'l'},
                                                               {"set", 's'},    {"zset", 'z'},
                                                               {"stream", 't'}, {"ReJSON-RL", 'd'}};
    for (const auto& [type_name, family] : kFamilies)
        if (type_name == name_of(type)) return family;
    return '$';
}

bool has_word(const CommandView& command, std::string_view word) {
    return std::ranges::any_of(command.values, [word](const Bytes& v) { return is_word(v, word); });
}

// The state of one key before and after a command.
struct Touched {
    const Record* before = nullptr;  // null if the key was absent, expired or not read
    const Write* write = nullptr;    // the last write to the key, or null
    bool expired = false;
    mutable bool is_named = false, is_named_deleted = false;  // by a notice

    bool is_gone() const { return write && write->record.empty(); }
    bool has_changed() const { return write && !(is_gone() && expired); }
    Type type() const {
        if (write && !is_gone()) return type_of(write->record.view());
        return before ? before->type : Type::String;
    }
};

class Namer {
public:
    Namer(const Run& run, std::vector<Notice>& notices) : run_(run), notices_(notices) {
        for (size_t i = 0; i < run.keys.size(); ++i) {
            const Record* stored = run.stored(i);
            const bool expired = stored && run.is_past(*stored);
            keys_[run.keys[i].view()] = {expired ? nullptr : stored, nullptr, expired};
        }
        for (const Write& write : run.writes) {
            if (!write.until.empty()) continue;
            Touched& key = keys_[write.key.view()];
            if (std::exchange(key.write, &write)) continue;
            written_.push_back(&key);
            if (key.expired) notices_.push_back({write.key, "expired", 'x'});
        }
    }

    void name_command() {
        for (const auto& [i, name] : run_.notices)
            add(at(i), name);
        if (run_.notices.empty() && run_.c.keys.size() == 2) name_pair();
        for (const Touched* key : written_) {
            if (!key->has_changed()) continue;
            if (!key->is_named) name_key(*key);
            const bool moved = run_.c.op == Op::Rename || run_.c.op == Op::Copy;
            if (key->is_gone() && !moved && !key->is_named_deleted) add(*key, "del");
        }
    }

    // Names the events of an expiry sweep. A sorted set gets none, since clients see no change.
    void name_due() {
        for (const Touched* key : written_) {
            if (!key->has_changed()) continue;
            add(*key, key->type() == Type::Hash ? "hexpired" : "");
            if (key->is_gone()) add(*key, "del");
        }
    }

private:
    const Touched& at(size_t i) { return keys_.at(run_.keys[i].view()); }
    std::string_view call() const {
        return run_.c.op == Op::Call ? find_call(run_.c.number)->name : ""sv;
    }

    void add(const Touched& key, std::string_view name) {
        if (!key.has_changed()) return;
        notices_.push_back({key.write->key, name, family_of(name, key.type())});
        key.is_named = true;
        key.is_named_deleted |= name == "del" || name == "json.del";
    }

    // Names the events of commands that move or copy data from their first key to their second.
    void name_pair() {
        const CommandView& c = run_.c;
        if (c.op == Op::Rename || (c.op == Op::Copy && c.flags & flag::kTake)) {
            add(at(0), c.op == Op::Rename ? "rename_from" : "move_from");
            add(at(1), c.op == Op::Rename ? "rename_to" : "move_to");
        } else if (c.op == Op::Copy) {
            add(at(1), "copy_to");
        } else if (call().ends_with("rpoplpush")) {
            add(at(1), "lpush");
            add(at(0), "rpop");
        } else if (call().ends_with("lmove")) {
            add(at(1), is_word(c.values[1], "left") ? "lpush" : "rpush");
            add(at(0), is_word(c.values[0], "left") ? "lpop" : "rpop");
        } else if (call() == "smove") {
            add(at(0), "srem");
            if (at(0).is_gone()) add(at(0), "del");
            add(at(1), "sadd");
        }
    }

    void name_key(const Touched& key) {
        if (run_.c.op != Op::Call) return name_operation(key);
        const std::string_view name = event_of_call();
        // An empty result only deletes the destination, so the command's own event is omitted.
        const bool replaces =
            name.ends_with("store") || name == "bitop" || name.starts_with("georadius");
        if (!key.is_gone() || !replaces) add(key, name);
    }

    void name_operation(const Touched& key) {
        if (key.is_gone()) return;
        switch (run_.c.op) {
            case Op::IncrBy:
                return add(key, "incrby");
            case Op::IncrByFloat:
                return add(key, "incrbyfloat");
            case Op::Append:
                return add(key, "append");
            case Op::SetRange:
                return add(key, "setrange");
            case Op::ExpireAt:
            case Op::Persist:
            case Op::GetEx:
                return add(key, has_expiry(key.write->record) ? "expire" : "persist");
            default:
                add(key, "set");
                if (run_.c.flags & flag::kExpire) add(key, "expire");
        }
    }

    std::string_view event_of_call() const {
        const CommandView& c = run_.c;
        const std::string_view name = call();
        if (name.ends_with("lmpop")) return has_word(c, "left") ? "lpop" : "rpop";
        if (name.ends_with("zmpop")) return has_word(c, "min") ? "zpopmin" : "zpopmax";
        if (name == "hgetex" && has_word(c, "persist")) return "hpersist";
        // With INCR, the last two arguments are the score and the member, and the rest are options.
        if (name == "zadd" &&
            std::any_of(c.values.begin(), c.values.end() - 2,
                        [](const Bytes& v) { return is_word(v, "incr"); }) &&
            std::all_of(c.values.begin(), c.values.end() - 2, is_zadd_option))
            return "zincr";
        for (const auto& [command, event] : kEventNames)
            if (command == name) return event;
        return name;
    }

    static bool is_zadd_option(const Bytes& argument) {
        return std::ranges::any_of(std::array{"nx"sv, "xx"sv, "gt"sv, "lt"sv, "ch"sv, "incr"sv},
                                   [&](std::string_view word) { return is_word(argument, word); });
    }

    const Run& run_;
    std::vector<Notice>& notices_;
    std::map<std::string_view, Touched> keys_;
    std::vector<const Touched*> written_;  // in the order of their first writes
};

}  // namespace

void add_notices(const Run& run, std::vector<Notice>& notices) {
    if (!run.context.wants_notices || run.writes.empty()) return;
    // A fast path for a plain SET, which is frequent and needs none of the tables.
    if (run.c.op == Op::Set && !run.c.flags && run.keys.empty() && run.writes.size() == 1)
        return notices.push_back({run.writes[0].key, "set", '$'});
    Namer(run, notices).name_command();
}

void drop_repeated(std::vector<Notice>& notices) {
    std::set<std::pair<Bytes, std::string_view>> seen;
    std::vector<Notice> kept;
    for (auto notice = notices.rbegin(); notice != notices.rend(); ++notice)
        if (seen.emplace(notice->key, notice->name).second) kept.push_back(std::move(*notice));
    notices.assign(std::make_move_iterator(kept.rbegin()), std::make_move_iterator(kept.rend()));
}

void add_due_notices(const Run& run, std::vector<Notice>& notices) {
    if (run.context.wants_notices) Namer(run, notices).name_due();
}

}  // namespace asterias::kv
