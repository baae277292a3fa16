// The commands that change the numbers, strings and booleans of a document.
#include <cmath>

#include "base/text.h"
#include "facet/json/call.h"
#include "wire/json/tokens.h"

namespace asterias::rejson {
namespace {

using kv::Reply;

enum class Operation : uint8_t { Add, Multiply, Raise };

// False if the result does not fit.
bool raise_to(int64_t base, int64_t exponent, int64_t& power) {
    if (exponent < 0 || exponent > UINT32_MAX) return false;
    for (power = 1; exponent > 0; exponent /= 2) {
        if (exponent % 2 == 1 && __builtin_mul_overflow(power, base, &power)) return false;
        if (exponent > 1 && __builtin_mul_overflow(base, base, &base)) return false;
    }
    return true;
}

// Only two integers give an integer.
std::string calculate(Operation operation, Number a, Number b) {
    using enum Operation;
    if (a.is_integer && b.is_integer) {
        int64_t result = 0;
        const bool fits = operation == Add ? !__builtin_add_overflow(a.integer, b.integer, &result)
                          : operation == Multiply
                              ? !__builtin_mul_overflow(a.integer, b.integer, &result)
                              : raise_to(a.integer, b.integer, result);
        if (!fits) refuse("ERR numeric overflow");
        return std::to_string(result);
    }
    const double result = operation == Add        ? a.real + b.real
                          : operation == Multiply ? a.real * b.real
                                                  : std::pow(a.real, b.real);
    if (!std::isfinite(result)) refuse("ERR result is not a number");
    std::string token;
    json::append_real_token(token, result);
    return token;
}

// RESP3 gets an array of numbers, for a legacy path too. RESP2 gets JSON text.
template <Operation operation>
Reply change_numbers(Call& call) {
    constexpr uint64_t kCalculationWork = 256;
    const Path path = call.path(0);
    const std::string_view legacy_error =
        call.is_resp3() ? "" : "ERR Path does not exist or does not contains a number";
    std::optional<Value> operand;  // it is only checked if a number matches
    Reply results = call.change_each(path, Kind::Number, legacy_error, [&](const Match& match) {
        if (!operand) operand = call.json(1).value;
        if (!operand->is(Kind::Number)) refuse("bad input number");
        const std::string_view token = call.work.keep(
            calculate(operation, number_in(match.value.text), number_in(operand->text)));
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

Reply append_to_strings(Call& call) {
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

Reply toggle_booleans(Call& call) {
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
