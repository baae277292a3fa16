#include "core/dynamo/effects.h"

#include <string>

namespace asterias::crdt {
namespace {

// In the order of Effect, up to Effect::None.
constexpr EffectRow kRows[] = {
    {Effect::Adds, " sadd ", "the set only grows, and unions commute"},
    {Effect::Removes, " srem hdel zrem ", "the key only shrinks, and removals commute"},
    {Effect::Raises, " incr incrby hincrby ", "additions commute"},
    {Effect::Lowers, " decr decrby ", "additions commute"},
    {Effect::Maximum, "", "a maximum is the same in any order"},
    {Effect::Minimum, "", "a minimum is the same in any order"},
    {Effect::Deletes, " del unlink ", "no command writes the key again"},
    {Effect::Overwrites, " set mset hset hmset zadd ", "no command writes another value"},
    {Effect::Orders, " lpush rpush lpushx rpushx linsert xadd append setrange ",
     "the result depends on the order of arrival", false},
    {Effect::Decides, "", "its effect depends on the current state or time", false},
    {Effect::Collects,
     " smembers sismember smismember scard sunion sinter sintercard exists "
     "hexists hkeys hlen zcard ",
     "the answer only grows: what it shows stays true"},
    {Effect::ReadsValue, " get mget hget hmget hgetall hvals zscore zmscore ",
     "the value moves one way, so the answer is a bound"},
    {Effect::Negates, "", "no command writes what it reads"},
    {Effect::Transaction, "", "a transaction has to exclude all other writers", false},
    {Effect::None, "", "it reads and writes no key"},
    // These are not monotone, but the later deadline wins, and fractions add up.
    {Effect::Decides, " expire persist incrbyfloat hincrbyfloat zincrby ", ""},
};

}  // namespace

const EffectRow* row_listing(std::string_view command) {
    const std::string word = " " + std::string(command) + " ";
    for (const EffectRow& row : kRows)
        if (row.commands.contains(word)) return &row;
    return nullptr;
}

const EffectRow& row_of(Effect effect) { return kRows[static_cast<size_t>(effect)]; }

}  // namespace asterias::crdt
