// The commands that change the numbers, strings and booleans of a document.
#include <cmath>

#include "base/text.h"
#include "facet/json/call.h"
#include "wire/json/tokens.h"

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
