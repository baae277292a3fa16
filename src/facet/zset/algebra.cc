// Unions, intersections and differences of sorted sets, and of plain sets, whose members have the
// score 1 (t_zset.c of Redis 7.0).
//
// An intersection visits the smallest set, and a difference the first one. Each member is looked up
// in the others.
#include <cmath>
#include <deque>
#include <functional>
#include <map>
#include <span>
#include <unordered_map>

#include "facet/zset/sorted_set.h"

namespace asterias::kv {
namespace {

class Input {
public:
    Input(Run& run, size_t key)
        : is_plain_(run.stored(key) && run.stored(key)->type == Type::Set),
          collection_(run, key, is_plain_ ? Type::Set : Type::SortedSet),
          members_(collection_, is_plain_ ? Members::Values::None : Members::Values::Some) {}
    Input(const Input&) = delete;
    Input& operator=(const Input&) = delete;

    bool is_other_type() const { return collection_.is_other_type(); }
    uint64_t size() const { return members_.size(); }
    std::optional<double> score(const Bytes& member) const {
        const auto value = members_.get(member.view());
        return value ? std::optional(weighted(*value)) : std::nullopt;
    }
    // Until the visitor returns false.
    template <typename Visit>
    void visit(Visit visit) const {
        members_.visit([&](const Member& member) {
            return visit(Scored{member.name, weighted(member.value)});
        });
    }

    double weight = 1;
    bool only_counts = false;  // each member has the score 1, as in a plain set

private:
    double weighted(const Bytes& value) const {
        return weight * (is_plain_ || only_counts ? 1 : score_of(value));
    }

    const bool is_plain_;
    Collection collection_;
    Members members_;
};

enum class Aggregate : uint8_t { Sum, Least, Greatest };

// Infinity times 0 and infinity less infinity are no numbers. Redis counts them as 0.
double or_zero(double score) { return std::isnan(score) ? 0 : score; }

double aggregated(Aggregate how, double a, double b) {
    if (how == Aggregate::Sum) return or_zero(a + b);
    return (how == Aggregate::Least ? b < a : b > a) ? b : a;
}

using Inputs = std::deque<Input>;
// Returns false to end the visit.
using Visit = std::function<bool(const Scored&)>;
using Combine = void (*)(const Inputs&, Aggregate, const Visit&);

// Redis combines scores in this order, which matters for the rounding of sums. Sets of equal size
// keep their order.
std::vector<const Input*> smallest_first(const Inputs& inputs) {
    std::multimap<uint64_t, const Input*> by_size;
    for (const Input& input : inputs)
        by_size.emplace(input.size(), &input);
    std::vector<const Input*> sorted;
    for (const auto& [size, input] : by_size)
        sorted.push_back(input);
    return sorted;
}

void unite(const Inputs& inputs, Aggregate how, const Visit& visit) {
    Found found;
    std::unordered_map<Bytes, size_t> places;  // in found.members
    for (const Input* input : smallest_first(inputs))
        input->visit([&](const Scored& scored) {
            const double score = or_zero(scored.score);
            const auto [it, is_new] = places.try_emplace(scored.member, found.members.size());
            if (is_new) return found.add({scored.member, score});
            double& sum = found.members[it->second].score;
            sum = aggregated(how, sum, score);
            return true;
        });
    for (const Scored& scored : found.members)
        if (!visit(scored)) return;
}

void intersect(const Inputs& inputs, Aggregate how, const Visit& visit) {
    const auto sorted = smallest_first(inputs);
    const auto others = std::span(sorted).subspan(1);
    sorted[0]->visit([&](const Scored& scored) {
        double score = or_zero(scored.score);
        for (const Input* other : others) {
            const auto its_score = other->score(scored.member);
            if (!its_score) return true;
            score = aggregated(how, score, *its_score);
        }
        return visit({scored.member, score});
    });
}

void subtract(const Inputs& inputs, Aggregate, const Visit& visit) {
    inputs[0].visit([&](const Scored& scored) {
        for (size_t i = 1; i < inputs.size(); ++i)
            if (inputs[i].score(scored.member)) return true;
        return visit(scored);
    });
}

struct Options {
    bool may_weigh = false, may_show_scores = false, may_limit = false;
    std::vector<double> weights{};  // one for each set, or empty
    Aggregate aggregate = Aggregate::Sum;
    bool only_counts = false;  // AGGREGATE COUNT
    bool scores = false;
    uint64_t limit = 0;  // 0 for no limit

    std::optional<Reply> parse(std::span<const Bytes> words, size_t sets);

private:
    // Removes the first option from the words.
    std::optional<Reply> parse_one(std::span<const Bytes>& words, size_t sets);
    std::optional<Reply> parse_weights(std::span<const Bytes> words);
    std::optional<Reply> parse_aggregate(const Bytes& word);
    std::optional<Reply> parse_limit(const Bytes& word);
};

std::optional<Reply> Options::parse(std::span<const Bytes> words, size_t sets) {
    while (!words.empty())
        if (auto error = parse_one(words, sets)) return error;
    return std::nullopt;
}

std::optional<Reply> Options::parse_one(std::span<const Bytes>& words, size_t sets) {
    const std::span<const Bytes> option = words;
    const auto take = [&](bool may, std::string_view name, size_t arguments) {
        if (!may || words.size() <= arguments || !is_word(words[0], name)) return false;
        words = words.subspan(1 + arguments);
        return true;
    };
    if (take(may_weigh, "weights", sets)) return parse_weights(option.subspan(1, sets));
    if (take(may_weigh, "aggregate", 1)) return parse_aggregate(option[1]);
    if (take(may_limit, "limit", 1)) return parse_limit(option[1]);
    if (!take(may_show_scores, "withscores", 0)) return Reply::error(kSyntaxError);
    scores = true;
    return std::nullopt;
}

std::optional<Reply> Options::parse_weights(std::span<const Bytes> words) {
    weights.resize(words.size());
    for (size_t i = 0; i < words.size(); ++i)
        if (!parse_score(words[i].view(), weights[i]))
            return Reply::error("ERR weight value is not a float");
    return std::nullopt;
}

std::optional<Reply> Options::parse_aggregate(const Bytes& word) {
    only_counts = is_word(word, "count");
    if (is_word(word, "sum") || only_counts)
        aggregate = Aggregate::Sum;
    else if (is_word(word, "min"))
        aggregate = Aggregate::Least;
    else if (is_word(word, "max"))
        aggregate = Aggregate::Greatest;
    else
        return Reply::error(kSyntaxError);
    return std::nullopt;
}

std::optional<Reply> Options::parse_limit(const Bytes& word) {
    int64_t most = 0;
    if (!parse_integer(word.view(), most) || most < 0)
        return Reply::error("ERR LIMIT can't be negative");
    limit = static_cast<uint64_t>(most);
    return std::nullopt;
}

// Opens the sets from `first_key` on, then parses the options: Redis reports errors in this order.
std::optional<Reply> open(Run& run, size_t first_key, Inputs& inputs, Options& options) {
    for (size_t key = first_key; key < run.c.keys.size(); ++key)
        if (inputs.emplace_back(run, key).is_other_type()) return Reply::error(kWrongType);
    if (auto error = options.parse(run.c.values, inputs.size())) return error;
    for (size_t i = 0; i < options.weights.size(); ++i)
        inputs[i].weight = options.weights[i];
    for (Input& input : inputs)
        input.only_counts = options.only_counts;
    return std::nullopt;
}

std::vector<Scored> combined(const Inputs& inputs, Aggregate how, Combine combine) {
    Found found;
    combine(inputs, how, [&](const Scored& scored) { return found.add(scored); });
    std::ranges::sort(found.members, [](const Scored& a, const Scored& b) {
        return a.score != b.score ? a.score < b.score : a.member < b.member;
    });
    return std::move(found.members);
}

Reply show(Run& run, Combine combine, Options options) {
    Inputs inputs;
    if (auto error = open(run, 0, inputs, options)) return std::move(*error);
    ScoredReply reply(options.scores);
    for (const Scored& scored : combined(inputs, options.aggregate, combine))
        if (!reply.add(scored)) break;
    return reply.take();
}

Reply store(Run& run, Combine combine, Options options) {
    Inputs inputs;
    if (auto error = open(run, 1, inputs, options)) return std::move(*error);
    return store_result(run, combined(inputs, options.aggregate, combine));
}

}  // namespace

Reply zunion(Run& run) { return show(run, unite, {.may_weigh = true, .may_show_scores = true}); }
Reply zinter(Run& run) {
    return show(run, intersect, {.may_weigh = true, .may_show_scores = true});
}
Reply zdiff(Run& run) { return show(run, subtract, {.may_show_scores = true}); }

Reply zunionstore(Run& run) { return store(run, unite, {.may_weigh = true}); }
Reply zinterstore(Run& run) { return store(run, intersect, {.may_weigh = true}); }
Reply zdiffstore(Run& run) { return store(run, subtract, {}); }

Reply zintercard(Run& run) {
    Inputs inputs;
    Options options{.may_limit = true};
    if (auto error = open(run, 0, inputs, options)) return std::move(*error);
    uint64_t count = 0;
    intersect(inputs, Aggregate::Sum, [&](const Scored&) { return ++count != options.limit; });
    return Reply::number(static_cast<int64_t>(count));
}

}  // namespace asterias::kv
