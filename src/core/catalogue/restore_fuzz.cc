// Loads a collection whose items were changed, dropped and added, and runs commands on it.
//
// 1. A command may fail a CHECK, which a replica turns into an error reply. It must not touch
//    foreign memory, read without end, or write outside its keyspace.
// 2. No command fails on a collection whose items were not changed.
// 3. DEL always deletes the key.
#include <cstdlib>
#include <ranges>
#include <stdexcept>

#include "base/check.h"
#include "core/catalogue/restore.h"
#include "core/store/calls.h"
#include "core/store/command.h"
#include "core/store/items.h"
#include "facet/all/evaluate.h"

using namespace asterias;
using namespace asterias::kv;

namespace {

constexpr catalogue::Place kPlace{GroupId(2), KeyspaceId(1)};
constexpr int64_t kStartMs = 1000;
constexpr size_t kReadsMax = 20'000;  // per command

void require(bool condition) {
    if (!condition) std::abort();
}

// Reads the fuzzer's input as a sequence of choices. After the input ends, every choice is 0.
class Choices {
public:
    explicit Choices(std::span<const uint8_t> bytes) : left_(bytes) {}
    bool at_end() const { return left_.empty(); }
    uint8_t byte() {
        if (at_end()) return 0;
        return std::exchange(left_, left_.subspan(1)).front();
    }
    // Requires: 0 < bound <= 65536.
    size_t below(size_t bound) {
        const size_t low = byte();
        return (bound > 256 ? low | size_t{byte()} << 8 : low) % bound;
    }
    auto of(const auto& all) { return all[below(std::size(all))]; }

private:
    std::span<const uint8_t> left_;
};

class BoundedView final : public View {
public:
    explicit BoundedView(const std::map<Bytes, Bytes>& state) : under_(state) {}
    std::optional<Bytes> get(const Bytes& key) override {
        require(++reads_ <= kReadsMax);
        return under_.get(key);
    }
    std::vector<Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                            Direction direction) override {
        require(++reads_ <= kReadsMax);
        return under_.range(from, to, limit, direction);
    }

private:
    MapView under_;
    size_t reads_ = 0;
};

struct Replica {
    std::map<Bytes, Bytes> state;
    Context context{.now_ms = kStartMs, .group = kPlace.group};

    void apply(const std::vector<Write>& writes) {
        for (const auto& [key, record, until] : writes) {
            if (!until.empty())
                state.erase(state.lower_bound(key), state.lower_bound(until));
            else if (record.empty())
                state.erase(key);
            else  // copied to its own buffer, so that the sanitizer detects overruns
                state[key] = Bytes::copy(record.view());
        }
    }

    static void require_in_keyspace(const Write& write) {
        if (write.key.view().starts_with(group_prefix(Space::Garbage, kPlace.group).view())) return;
        const Bytes database = database_prefix(kPlace.keyspace, 0);
        require(write.key.view().substr(1).starts_with(database.view().substr(1)));
        require(write.until.empty() || write.key < write.until);
        if (is_element(write.key.view())) return require(write.key.size() >= kElementPrefixBytes);
        require(write.key[0] == database[0] && write.until.empty());
        require(write.record.empty() || decode_record(write.record));
    }

    // Returns nullopt if the command found its collection inconsistent.
    std::optional<Reply> run(Command command) {
        command.keyspace = kPlace.keyspace;
        const std::vector<Bytes> keys = keys_read(command);
        std::vector<Record> records(keys.size());
        std::vector<const Record*> found(keys.size());
        for (size_t i = 0; i < keys.size(); ++i) {
            const auto it = state.find(keys[i]);
            if (it == state.end()) continue;
            const std::string_view stored = it->second.view();
            records[i] =
                decode_record(excerpt(stored, part_read(command, value_bytes(stored)))).value();
            found[i] = &records[i];
        }
        BoundedView view(state);
        context.revision = context.revision.next();
        context.random = context.revision.value;
        Context viewing = context;
        viewing.view = &view;
        try {
            const CheckTrap trap;
            Evaluation evaluation = evaluate(command, keys, found, viewing);
            std::ranges::for_each(evaluation.writes, require_in_keyspace);
            apply(evaluation.writes);
            return std::move(evaluation.reply);
        } catch (const CheckFailed&) {
            return std::nullopt;
        } catch (const std::out_of_range&) {
            return std::nullopt;
        }
    }

    // Returns false if the restore refuses the items.
    bool load(const std::vector<Item>& items) {
        wire::Writer out;
        for (const Item& item : items)
            encode(out, item);
        const catalogue::RestoreStep step{catalogue::RestoreStep::What::Load, "a", 0, out.take()};
        context.revision = context.revision.next();
        const auto decided =
            evaluate_restore({.restoring = {.label = "a"}}, encode(step), kPlace, context);
        apply(decided.evaluation.writes);
        return decided.boundary.has_value();
    }
};

// K stands for the loaded key, O for that or another key, N for a number, M for a member, S for a
// score, and L for a bound of names. The numbers of keys are left out, as in a Command.
// clang-format off
constexpr std::string_view kHashCalls[] = {
    "hdel K M M", "hget K M", "hgetall K", "hincrby K M N", "hlen K", "hrandfield K N",
    "hscan K N count N", "hset K M M", "hpexpire K N fields 2 M M", "hgetdel K fields 1 M",
    "hpersist K fields 1 M", "hpttl K fields 1 M", "hsetex K px N fields 1 M M", "dump K"};
constexpr std::string_view kListCalls[] = {
    "lindex K N", "linsert K before M M", "linsert K after M M", "lmove K O left right",
    "lmove O K right left", "lpop K N", "rpop K N", "blpop K 0", "lpos K M rank N", "lpush K M M",
    "rpush K M", "lrange K N N", "lrem K N M", "lset K N M", "ltrim K N N", "dump K",
    "sort K alpha limit N N", "sort K O by no desc limit N N store"};
constexpr std::string_view kSetCalls[] = {
    "sadd K M M", "srem K M M", "sdiff K O", "sinterstore O K K", "sunionstore O K O",
    "smove K O M", "spop K", "spop K N", "srandmember K N", "sscan K N count N", "dump K",
    "sort K alpha by * get *->M", "zunion K O"};
constexpr std::string_view kSortedSetCalls[] = {
    "zadd K S M S M", "zincrby K S M", "zrem K M M", "bzpopmin K 0", "zpopmax K N",
    "zmpop K min count N", "zcount K S S", "zlexcount K L L", "zrandmember K N", "zrange K N N",
    "zrevrange K N N", "zrangebyscore K S S limit N N", "zrevrangebylex K L L limit N N",
    "zrangestore O K N N", "zrank K M", "zremrangebyrank K N N", "zremrangebyscore K S S",
    "zremrangebylex K L L", "zscan K N count N", "zdiff K O", "zinterstore O K K",
    "zunion K O weights S S", "dump K", "sort K by no limit N N", "geoadd K S S M",
    "geopos K M", "geosearch K frommember M byradius N km count N",
    "geosearchstore O K fromlonlat -180 -85 bybox N N m"};
constexpr std::string_view kStreamCalls[] = {
    "xadd K * f M", "xadd K maxlen N * f M", "xtrim K minid ~ N", "xtrim K maxlen N", "xdel K N N",
    "xrange K N + count N", "xrevrange K + N", "xsetid K N entriesadded N", "xack K g N N",
    "xreadgroup K N - - - g M >", "xreadgroup K N - - - g M N", "xpending K g", "xpending K g - + N M",
    "xclaim K g M 0 N N force", "xautoclaim K g M 0 N", "xinfo|stream K - full", "xinfo|groups K -",
    "xnack K g fail ids 2 N N force", "xackdel K g acked ids 1 N", "xtrim K maxlen N delref",
    "xreadgroup K N - - - g M > N", "xadd K acked idmp M M maxlen N * f M",
    "xgroup|create K - g N", "xgroup|destroy K - g", "xgroup|delconsumer K - g M", "dump K"};
constexpr std::string_view kStringCalls[] = {
    "dump K", "setbit K N 1", "getbit K N", "bitcount K N N bit", "bitpos K 0 N", "bitop O K O xor",
    "bitfield K incrby i64 N N get u7 N", "pfadd K M", "pfcount K O"};
constexpr std::string_view kJsonCalls[] = {
    "dump K", "json.get K", "json.get K $..*", "json.set K $.m1 N", "json.set K $.new [1]", "json.del K $.m2",
    "json.del K $.*", "json.merge K $ {\"m3\":null}", "json.arrinsert K $.* N N", "json.arrtrim K $.* N N",
    "json.strappend K $..* \"x\"", "json.numincrby K $..* N", "json.clear K", "json.resp K"};
constexpr std::span<const std::string_view> kCallsByType[] = {
    kStringCalls, kHashCalls, kListCalls, kSetCalls, kSortedSetCalls, kStreamCalls,
    kStringCalls,  // no command is made for Type::Internal
    kJsonCalls};
// clang-format on
static_assert(std::size(kCallsByType) == std::size(kTypeRows), "every type has its commands");
constexpr int64_t kNumbers[] = {0,  1,   -1,  2,    -2,     5,         33,
                                50, -50, 130, -130, 20'000, INT64_MAX, INT64_MIN};
constexpr std::string_view kScores[] = {"0", "1", "7", "100", "150", "-inf", "inf"};
constexpr std::string_view kNameBounds[] = {"-", "+", "[m1", "(m150", "[m7"};

std::string member(size_t number) { return "m" + std::to_string(number); }

Command call(std::string_view name) {
    Command command{.op = Op::Call};
    while (!find_call(command.number) || find_call(command.number)->name != name)
        require(++command.number < kCallNumbersMax);
    return command;
}

Bytes key_named(std::string_view word, Choices& choices) {
    return Bytes::literal(word == "O" && choices.byte() % 2 ? "other" : "k");
}

std::string argument(std::string_view word, Choices& choices) {
    if (word == "N") return std::to_string(choices.of(kNumbers));
    if (word == "M") return member(choices.byte());
    if (word == "S") return std::string(choices.of(kScores));
    return std::string(word == "L" ? choices.of(kNameBounds) : word);
}

Command call_like(std::string_view pattern, Choices& choices) {
    auto words = std::views::split(pattern, ' ');
    Command command = call(std::string_view(words.front()));
    for (const auto part : std::views::drop(words, 1)) {
        if (const std::string_view word(part); word == "K" || word == "O")
            command.keys.push_back(key_named(word, choices));
        else
            command.values.push_back(Bytes::copy(argument(word, choices)));
    }
    return command;
}

Command plain_command(Choices& choices) {
    using enum Op;
    constexpr Op kOps[] = {Get,      Set, Append, SetRange, GetRange, StrLen, IncrBy,
                           ExpireAt, Ttl, Lcs,    Rename,   Copy,     Object};
    Command command{.op = choices.of(kOps), .keys = {Bytes::literal("k")}};
    if (traits(command.op).keys_least == 2) command.keys.push_back(key_named("O", choices));
    if (traits(command.op).values) command.values = {Bytes::copy(member(choices.byte()))};
    if (command.op != Copy) command.number = choices.of(kNumbers);
    if (command.op == Object) command.number = static_cast<int64_t>(choices.below(kLastAsked + 1));
    if (command.op == GetRange) command.number2 = choices.of(kNumbers);
    return command;
}

Command drawn_command(Type type, Choices& choices) {
    if (choices.below(type == Type::String ? 2 : 8) == 1) return plain_command(choices);
    return call_like(choices.of(kCallsByType[static_cast<size_t>(type) - 1]), choices);
}

struct Recipe {
    Type type;
    size_t elements;
    size_t padding = 0;       // bytes before the name of each element
    std::string_view then{};  // a command to run after adding the elements
};
constexpr Recipe kRecipes[] = {
    {Type::String, 1},
    {Type::String, 3, 15'000},
    {Type::Hash, 5},
    {Type::Hash, 5, 0, "hpexpire K 100 fields 2 m1 m2"},
    {Type::Hash, 140},
    {Type::Hash, 140, 0, "hpexpire K 100 fields 4 m1 m2 m3 m4"},
    {Type::List, 5},
    {Type::List, 5, 1100},
    {Type::List, 160, 0, "lpop K 3"},
    {Type::Set, 5},
    {Type::Set, 140},
    {Type::SortedSet, 40},
    {Type::SortedSet, 160},
    {Type::SortedSet, 200, 6000, "zremrangebyrank K 5 100"},  // leaves leftovers
    {Type::Stream, 5, 1100, "xdel K 2"},
    {Type::Stream, 160, 0, "xclaim K g m1 0 1 2 50 130 force"},
    {Type::Json, 5},
    {Type::Json, 160, 40},
    {Type::Hash, 100, 20},  // is patched
};

Command adding(const Recipe& recipe, size_t number) {
    if (recipe.type == Type::Json) {
        Command merge = call("json.merge");
        const std::string value = "[1,\"" + std::string(recipe.padding, 'x') + "\"]";
        merge.keys = {Bytes::literal("k")};
        merge.values = {Bytes::literal("$"),
                        Bytes::copy("{\"" + member(number) + "\":" + value + "}")};
        return merge;
    }
    constexpr std::string_view kNames[] = {"", "hset", "rpush", "sadd", "zadd", "xadd"};
    Command command = recipe.type == Type::String
                          ? Command{.op = Op::Append}
                          : call(kNames[static_cast<size_t>(recipe.type) - 1]);
    command.keys = {Bytes::literal("k")};
    const Bytes digits = Bytes::copy(std::to_string(number));
    if (recipe.type == Type::SortedSet) command.values.push_back(digits);
    if (recipe.type == Type::Stream)
        command.values = {Bytes::copy(std::to_string(number + 1)), Bytes::literal("f")};
    command.values.push_back(Bytes::copy(std::string(recipe.padding, 'x') + member(number)));
    if (recipe.type == Type::Hash) command.values.push_back(digits);
    return command;
}

// Builds the collection and returns its backup items, beginning with the item of the key.
std::vector<Item> items_of(const Recipe& recipe) {
    Replica replica;
    for (size_t number = 0; number < recipe.elements; ++number)
        replica.run(adding(recipe, number)).value();
    Choices none({});
    if (recipe.type == Type::Stream) replica.run(call_like("xgroup|create K - g 0", none)).value();
    if (!recipe.then.empty()) replica.run(call_like(recipe.then, none)).value();
    std::vector<Item> items;
    for (const auto& [key, value] : replica.state) {
        const bool is_key = static_cast<Space>(key[0]) == Space::Data;
        if (is_key || (is_element(key.view()) && key.size() > kElementPrefixBytes))
            items.insert(is_key ? items.begin() : items.end(), item_of(key, value).value());
    }
    return items;
}

// Corrupts `bytes` at one offset, which is at least `first`.
Bytes forged(const Bytes& bytes, size_t first, Choices& choices) {
    constexpr uint64_t kEdges[] = {0,          1,         100,        1 << 20,   1ULL << 32,
                                   1ULL << 47, INT64_MAX, 1ULL << 63, UINT64_MAX};
    std::string text = bytes.str();
    first = std::min(first, text.size());
    const size_t at = first + choices.below(std::min<size_t>(text.size() - first + 1, 256));
    switch (choices.below(5)) {
        case 0:
            text.replace(at, 1, 1, static_cast<char>(choices.byte()));
            break;
        case 1:
            text.replace(at, choices.below(3), wire::Writer().varint(choices.of(kEdges)).view());
            break;
        case 2:
            text.replace(at, 8, wire::Writer().u64(choices.of(kEdges)).view());
            break;
        case 3:
            text.insert(at, text.substr(at, choices.byte()));
            break;
        default:
            text.resize(at);
    }
    return Bytes::copy(text);
}

void forge_key(Item& item, Choices& choices) {
    auto record = decode_record(item.value);
    if (!record) return;
    switch (choices.below(8)) {
        case 0:
            record->type = static_cast<Type>(1 + choices.below(static_cast<size_t>(kLastType)));
            break;
        case 1:
            (choices.byte() % 2 ? record->expiry_ms : record->fields_due_ms) = choices.of(kNumbers);
            break;
        case 2:
            record->in_pieces = !record->in_pieces;
            break;
        default:
            const bool keeps_id = !spread_id(*record).empty() && choices.byte() < 224;
            record->value = forged(record->value, keeps_id ? kCollectionHeadBytes : 0, choices);
    }
    item.value = encode(*record);
}

void forge(std::vector<Item>& items, Choices& choices) {
    const size_t how = choices.below(8);
    if (how < 3) return forge_key(items[0], choices);
    if (items.size() == 1) return;
    const auto item = items.begin() + 1 + static_cast<ptrdiff_t>(choices.below(items.size() - 1));
    if (how == 3) {
        items.erase(item, item + std::min<ptrdiff_t>(items.end() - item, 1 << choices.below(10)));
    } else if (how == 4) {
        item->value = forged(item->value, 0, choices);
    } else if (how == 5) {
        item->key = forged(item->key, 0, choices);
    } else {
        const Space space = how == 6 ? item->space : choices.of(element_spaces());
        items.push_back({space, forged(item->key, 0, choices), item->value});
    }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    constexpr int kCommandsMax = 12;
    static std::vector<Item> valid[std::size(kRecipes)];
    Choices choices({bytes, size});
    const size_t recipe = choices.below(std::size(kRecipes));
    if (valid[recipe].empty()) valid[recipe] = items_of(kRecipes[recipe]);
    std::vector<Item> items = valid[recipe];
    for (size_t changes = choices.below(6); changes > 0; --changes)
        forge(items, choices);
    const bool is_valid = items == valid[recipe];
    Replica replica;
    if (!replica.load(items)) {
        require(!is_valid);
        return 0;
    }
    const Type type = type_of(items[0].value.view());
    for (int done = 0; done < kCommandsMax && !choices.at_end(); ++done) {
        const uint8_t how = choices.byte();
        replica.context.now_ms += how % 4 == 1 ? 60 : 0;
        Command command = drawn_command(type, choices);
        if (how % 16 == 2)
            command = {.op = Op::Batch, .batch = {command, drawn_command(type, choices)}};
        require(replica.run(command) || !is_valid);
    }
    const auto deleted = replica.run({.op = Op::Del, .keys = {Bytes::literal("k")}});
    require(deleted && deleted->kind == Reply::Kind::Integer);
    require(!replica.state.contains(data_key(kPlace.keyspace, 0, "k")));
    return 0;
}
