// The commands that set, merge and delete values, and that change numbers, strings and booleans.
#include <algorithm>
#include <bit>
#include <cfloat>
#include <charconv>
#include <cmath>
#include <map>
#include <set>

#include "base/text.h"
#include "facet/json/call.h"
#include "wire/json/tokens.h"

// The commands that set, merge and delete values of any kind.

namespace asterias::rejson {
namespace {

using kv::Reply;

constexpr std::string_view kOnlyAtRoot = "ERR new objects must be created at the root";

// A path names no place for a new value.
struct NoPlace : Refusal {
    using Refusal::Refusal;
};

enum class Wanted : uint8_t { Always, IfAbsent, IfPresent };

// The format of the value. RedisJSON also has BSON, which its manual does not name.
void check_format(std::string_view name) {
    if (name == "BSON") refuse("ERR FORMAT BSON is not supported; send the value as JSON text");
    if (name != "JSON" && name != "STRING") refuse("ERR wrong format");
}

// Adds the member that the last step names. Returns false if no object lacks it.
bool add_member(Document& document, std::span<const Step> steps, const Parsed& given) {
    const auto names_one = [](const Step& step) {
        return step.form <= Step::Form::Indexes && step.names.size() + step.indexes.size() == 1;
    };
    if (!std::ranges::all_of(steps, names_one)) throw NoPlace("Err wrong static path");
    if (steps.empty()) return false;
    if (steps.back().form == Step::Form::Indexes) {
        if (select(document, steps).empty()) throw NoPlace("ERR array index out of range");
        return false;
    }
    const Matches parents = select(document, steps.first(steps.size() - 1));
    if (parents.empty() || !parents[0].value.is(Kind::Object)) return false;
    const Value member{steps.back().names[0], given.value.text, given.value.node};
    if (document.find(*parents[0].value.node, member.name)) return false;
    check_depth(parents[0].depth + 1, given);
    document.add(*parents[0].value.node, member);
    return true;
}

// Returns false if nothing was set.
bool set_at(Document& document, const Path& path, const Parsed& given, Wanted wanted) {
    if (wanted == Wanted::IfPresent && !document.exists()) return false;
    if (path.is_root()) {
        if (wanted == Wanted::IfAbsent && document.exists()) return false;
        document.set_root(given.value);
        return true;
    }
    if (!document.exists()) refuse(kOnlyAtRoot);
    const std::vector<Step> steps = compile(document.work, path);
    const Matches matches = wanted == Wanted::IfAbsent ? Matches() : select(document, steps);
    if (matches.empty()) return wanted != Wanted::IfPresent && add_member(document, steps, given);
    for (const Match& match : matches) {
        if (match.parent->is_gone) continue;
        check_depth(match.depth, given);
        document.replace(*match.parent, match.position,
                         matches.size() == 1 ? given.value : document.copy(given.value));
    }
    return true;
}

// FPHA asks RedisJSON to save memory with narrow floats. Numbers keep their full precision here.
double largest_float_of(const Bytes& type) {
    constexpr std::pair<std::string_view, double> kTypes[] = {
        {"bf16", 3.39e38}, {"fp16", 65504}, {"fp32", FLT_MAX}, {"fp64", DBL_MAX}};
    for (const auto& [name, largest] : kTypes)
        if (kv::is_word(type, name)) return largest;
    refuse("ERR invalid FPHA type");
}

Reply set_values(JsonCall& call) {
    Wanted wanted = Wanted::Always;
    double largest = DBL_MAX;
    for (size_t i = 2; i < call.values.size(); ++i) {
        const Bytes& word = call.values[i];
        if (wanted == Wanted::Always && kv::is_word(word, "nx")) {
            wanted = Wanted::IfAbsent;
        } else if (wanted == Wanted::Always && kv::is_word(word, "xx")) {
            wanted = Wanted::IfPresent;
        } else if (kv::is_word(word, "format")) {
            check_format(call.word(++i));
        } else if (kv::is_word(word, "fpha")) {
            if (++i == call.values.size()) call.refuse_arity();
            largest = largest_float_of(call.values[i]);
        } else {
            refuse(kv::kSyntaxError);
        }
    }
    Document& document = call.document();
    const Parsed given = call.json(1);
    if (given.largest > largest) refuse("ERR value out of range for the type that FPHA names");
    if (!set_at(document, call.path(0), given, wanted)) return Reply::nil();
    document.store();
    return Reply::ok();
}

Reply set_in_several(JsonCall& call) {
    const std::vector<Bytes>& keys = call.run.keys;
    if (call.values.size() != 2 * keys.size()) call.refuse_arity();
    std::map<Bytes, Document> documents;
    std::set<Bytes> changed;
    for (size_t i = 0; i < keys.size(); ++i) {
        Document& document = documents.try_emplace(keys[i], call.run, i, call.work).first->second;
        try {
            if (set_at(document, call.path(2 * i), call.json(2 * i + 1), Wanted::Always))
                changed.insert(keys[i]);
        } catch (const NoPlace&) {
            // As in RedisJSON, it is no error if an earlier value has taken the place away.
            if (!changed.contains(keys[i])) throw;
        }
    }
    for (const Bytes& key : keys)
        if (changed.erase(key) > 0) documents.at(key).store();
    return Reply::ok();
}

// Applies a merge patch to one item (RFC 7396).
void merge_into(Document& document, Node& parent, uint64_t position, const Value& patch) {
    if (!patch.is(Kind::Object)) return document.replace(parent, position, document.copy(patch));
    if (!document.at(parent, position).is(Kind::Object))
        document.replace(parent, position, document.work.container(kObjectText));
    Node& object = *document.at(parent, position).node;
    document.for_each(*patch.node, [&](uint64_t, const Value& member) {
        const auto found = document.find(object, member.name);
        if (member.is(Kind::Null)) {
            if (found) document.remove(object, *found);
            return;
        }
        if (!found) document.add(object, {.name = member.name});
        merge_into(document, object, found.value_or(object.count - 1), member);
    });
}

// Where the match is now, after members of its object were removed.
std::optional<uint64_t> position_of(Document& document, const Match& match) {
    if (match.parent->is_gone) return std::nullopt;
    if (!match.value.name.empty()) return document.find(*match.parent, match.value.name);
    return match.position < match.parent->count ? std::optional<uint64_t>(match.position)
                                                : std::nullopt;
}

Reply merge_values(JsonCall& call) {
    for (size_t i = 2; i < call.values.size(); ++i) {
        if (!kv::is_word(call.values[i], "format")) refuse(kv::kSyntaxError);
        check_format(call.word(++i));
    }
    Document& document = call.document();
    const Path path = call.path(0);
    const Parsed patch = call.json(1);
    const Matches matches = document.exists() ? call.select(path) : Matches();
    if (matches.empty() && !set_at(document, path, patch, Wanted::IfAbsent)) return Reply::nil();
    for (const Match& match : matches) {
        const auto position = position_of(document, match);
        if (!position) continue;
        check_depth(match.depth, patch);
        merge_into(document, *match.parent, *position, patch.value);
    }
    document.store();
    return Reply::ok();
}

// Outer values go first, and an array loses its last elements first. Members go in RedisJSON's
// order, because the order of the remaining members depends on it.
auto order_of_deletion(const Match& match) {
    const std::string_view name = match.value.name;
    const std::string_view bare = name.size() < 2 ? name : name.substr(1, name.size() - 2);
    uint64_t number = match.position;
    const char* const end = bare.data() + bare.size();
    const bool is_number =
        name.empty() || (!bare.empty() && std::from_chars(bare.data(), end, number).ptr == end);
    return std::tuple(match.depth, is_number, is_number ? ~number : 0, bare);
}

Reply delete_values(JsonCall& call) {
    Document& document = call.document();
    if (!document.exists()) return Reply::number(0);
    const Path path = call.path(0);
    Matches matches = path.is_root() ? Matches() : call.select(path);
    call.work.spend(matches.size() * std::bit_width(matches.size()) * kValueWork);
    std::ranges::sort(matches, {}, order_of_deletion);
    std::set<std::pair<const Node*, uint32_t>> seen;
    uint64_t deleted = 0;
    bool is_all = path.is_root();
    for (const Match& match : matches) {
        is_all |= match.depth == 0;
        if (is_all || !seen.emplace(match.parent, match.position).second) continue;
        call.work.hold(sizeof match);
        const auto position = position_of(document, match);
        if (!position) continue;
        match.value.name.empty() ? document.erase(*match.parent, {*position, *position + 1})
                                 : document.remove(*match.parent, *position);
        ++deleted;
    }
    if (!is_all && deleted == 0) return Reply::number(0);
    // As in RedisJSON, the key goes with the last member or element of its document.
    is_all || document.root().node->count == 0 ? document.remove_key() : document.store();
    call.run.notify(0, "json.del");
    return count_reply(is_all ? 1 : deleted);
}

Reply clear_values(JsonCall& call) {
    if (call.values.size() > 1) call.refuse_arity();
    Document& document = call.document();
    uint64_t cleared = 0;
    for (const Match& match : call.select(call.path(0))) {
        const Value& value = match.value;
        const bool is_number = value.is(Kind::Number) && number_in(value.text).value != 0;
        if (!is_number && (!value.node || value.node->count == 0)) continue;
        const auto position = position_of(document, match);
        if (!position) continue;
        is_number ? document.replace(*match.parent, *position, {.text = "0"})
                  : document.clear(*value.node);
        ++cleared;
    }
    if (cleared > 0) document.store();
    return count_reply(cleared);
}

}  // namespace
}  // namespace asterias::rejson

namespace asterias::kv {

Reply json_clear(Run& run) { return rejson::answer(run, rejson::clear_values); }
Reply json_del(Run& run) { return rejson::answer(run, rejson::delete_values); }
Reply json_forget(Run& run) { return json_del(run); }
Reply json_merge(Run& run) { return rejson::answer(run, rejson::merge_values); }
Reply json_mset(Run& run) { return rejson::answer(run, rejson::set_in_several); }
Reply json_set(Run& run) { return rejson::answer(run, rejson::set_values); }

}  // namespace asterias::kv

// The commands that change the numbers, strings and booleans of a document.

namespace asterias::rejson {
namespace {

using kv::Reply;

enum class Operation : uint8_t { Add, Multiply, Raise };

// Exact if the result has at most 64 bits, which std::pow() does not promise.
long double integer_power(long double base, long double exponent) {
    if (exponent < 0 || exponent > UINT32_MAX) return INFINITY;
    long double power = 1;
    for (auto left = static_cast<uint32_t>(exponent); left > 0; left /= 2, base *= base)
        if (left % 2 == 1) power *= base;
    return power;
}

// Only two integers give an integer. As in RedisJSON, they may be unsigned only in an array.
std::string calculate(Operation operation, Number a, Number b, bool is_element) {
    using enum Operation;
    if (is_element ? a.is_integer && b.is_integer : a.fits_signed() && b.fits_signed()) {
        const long double result = operation == Add        ? a.value + b.value
                                   : operation == Multiply ? a.value * b.value
                                                           : integer_power(a.value, b.value);
        if (result >= INT64_MIN && result <= INT64_MAX)
            return std::to_string(static_cast<int64_t>(result));
        if (!is_element || result < 0 || result > UINT64_MAX) refuse("ERR numeric overflow");
        return std::to_string(static_cast<uint64_t>(result));
    }
    const auto x = static_cast<double>(a.value), y = static_cast<double>(b.value);
    const double result = operation == Add ? x + y : operation == Multiply ? x * y : std::pow(x, y);
    if (!std::isfinite(result)) refuse("ERR result is not a number");
    std::string token;
    json::append_real_token(token, result);
    return token;
}

// RESP3 gets an array of numbers, for a legacy path too. RESP2 gets JSON text.
template <Operation operation>
Reply change_numbers(JsonCall& call) {
    constexpr uint64_t kCalculationWork = 256;
    const Path path = call.path(0);
    const std::string_view legacy_error =
        call.is_resp3() ? "" : "ERR Path does not exist or does not contains a number";
    std::optional<Value> operand;  // it is only checked if a number matches
    Reply results = call.change_each(path, Kind::Number, legacy_error, [&](const Match& match) {
        if (!operand) operand = call.json(1).value;
        if (!operand->is(Kind::Number)) refuse("bad input number");
        const std::string_view token = call.work.keep(
            calculate(operation, number_in(match.value.text), number_in(operand->text),
                      match.depth > 0 && match.value.name.empty()));
        call.work.spend(kCalculationWork);
        call.work.answer(token.size());
        call.document().replace(*match.parent, match.position, {.text = token});
        return call.is_resp3() ? number_reply(token) : Reply::bulk(Bytes::copy(token));
    });
    if (call.is_resp3() || path.is_legacy) return results;
    const auto token_of = [](const Reply& one) {
        return one.text.empty() ? "null" : one.text.view();
    };
    return Reply::bulk(Bytes::copy("[" + join_text(results.items, ",", token_of) + "]"));
}

Reply append_to_strings(JsonCall& call) {
    const bool has_path = call.values.size() > 1;
    std::optional<Value> tail;  // it is only checked if a string matches
    const Path path = has_path ? call.path(0) : Path(".");
    return call.change_each(
        path, Kind::String, "ERR Path does not exist or not a string", [&](const Match& match) {
            if (!tail) tail = call.json(has_path ? 1 : 0).value;
            if (!tail->is(Kind::String)) refuse(kStringExpected);
            std::string token(match.value.text.substr(0, match.value.text.size() - 1));
            token += tail->text.substr(1);
            if (!token.starts_with('"')) refuse_as_damaged();
            call.work.spend(4 * token.size());
            call.document().replace(*match.parent, match.position, {.text = call.work.keep(token)});
            return count_reply(json::text_in_token(token).size());
        });
}

Reply toggle_booleans(JsonCall& call) {
    const Path path = call.path(0);
    return call.change_each(
        path, Kind::Boolean, "ERR Path does not exist or not a bool", [&](const Match& match) {
            const bool truth = match.value.text != "true";
            const std::string_view token = truth ? "true" : "false";
            call.document().replace(*match.parent, match.position, {.text = token});
            return path.is_legacy ? Reply::bulk(Bytes::literal(token)) : Reply::number(truth);
        });
}

}  // namespace
}  // namespace asterias::rejson

namespace asterias::kv {

Reply json_numincrby(Run& run) {
    return rejson::answer(run, rejson::change_numbers<rejson::Operation::Add>);
}
Reply json_nummultby(Run& run) {
    return rejson::answer(run, rejson::change_numbers<rejson::Operation::Multiply>);
}
Reply json_numpowby(Run& run) {
    return rejson::answer(run, rejson::change_numbers<rejson::Operation::Raise>);
}
Reply json_strappend(Run& run) { return rejson::answer(run, rejson::append_to_strings); }
Reply json_toggle(Run& run) { return rejson::answer(run, rejson::toggle_booleans); }

}  // namespace asterias::kv
