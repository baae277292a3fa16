// INCREX of Redis 8.8: an increment within bounds, which can also change the deadline of its key.
#include <algorithm>
#include <cmath>
#include <limits>

#include "core/store/run.h"
#include "proto/resp/arguments.h"

namespace asterias::kv {
namespace {

struct IncrexWords {
    const Bytes *by_float = nullptr, *by_integer = nullptr, *lowest = nullptr, *highest = nullptr;
    const Bytes *unit = nullptr, *time = nullptr;
    bool saturates = false, persists = false, only_without_deadline = false;

    // Returns false for a syntax error.
    bool parse(const std::vector<Bytes>& words) {
        for (size_t at = 0; at < words.size(); ++at) {
            const Bytes& word = words[at];
            const auto sets = [&](std::string_view name, bool& flag) {
                return is_word(word, name) && !std::exchange(flag, true);
            };
            const auto takes = [&](std::string_view name, const Bytes*& argument) {
                if (!is_word(word, name) || argument || at + 1 == words.size()) return false;
                argument = &words[++at];
                return true;
            };
            if (takes("ex", time) || takes("px", time) || takes("exat", time) ||
                takes("pxat", time))
                unit = &word;
            else if (!takes("byfloat", by_float) && !takes("byint", by_integer) &&
                     !takes("lbound", lowest) && !takes("ubound", highest) &&
                     !sets("saturate", saturates) && !sets("persist", persists) &&
                     !sets("enx", only_without_deadline))
                return false;
        }
        return !(by_float && by_integer) && !(persists && (time || only_without_deadline));
    }
};

struct IntegerSteps {
    using Number = int64_t;
    static constexpr std::string_view kWrong = "is not an integer or out of range";
    static constexpr std::string_view kEvent = "incrby";
    static constexpr std::string_view kStepTooLarge = "ERR applied increment would overflow";
    static bool parse(std::string_view text, Number& out) { return parse_integer(text, out); }
    static bool add(Number a, Number b, Number& sum) { return !__builtin_add_overflow(a, b, &sum); }
    static bool subtract(Number a, Number b, Number& rest) {
        return !__builtin_sub_overflow(a, b, &rest);
    }
    static bool is_finite(Number) { return true; }
    static Bytes text(Number number) { return Bytes::copy(std::to_string(number)); }
    static Reply reply(Number number) { return Reply::number(number); }
};

struct FloatSteps {
    using Number = long double;
    static constexpr std::string_view kWrong = "is not a valid float";
    static constexpr std::string_view kEvent = "incrbyfloat";
    static constexpr std::string_view kStepTooLarge = "ERR applied increment would be Infinity";
    static bool parse(std::string_view text, Number& out) { return parse_float(text, out); }
    static bool add(Number a, Number b, Number& sum) { return is_finite(sum = a + b); }
    static bool subtract(Number a, Number b, Number& rest) { return is_finite(rest = a - b); }
    static bool is_finite(Number number) { return std::isfinite(number); }
    static Bytes text(Number number) { return float_text(number); }
    static Reply reply(Number number) { return {Reply::Kind::Double, 0, text(number), {}}; }
};

// Sets `at_ms` to the deadline that the words ask for, if they ask for one.
std::optional<Reply> parse_increx_deadline(const Run& run, const IncrexWords& words,
                                           int64_t& at_ms) {
    if (!words.time && words.only_without_deadline)
        return Reply::error("ERR ENX flag requires an expiration");
    if (!words.time) return std::nullopt;
    const auto parsed = resp::expiry_argument(*words.unit, *words.time, "increx");
    if (const auto* error = std::get_if<resp::ArgumentError>(&parsed)) return error_of(error->text);
    const auto& expiry = std::get<resp::Expiry>(parsed);
    const int64_t from_ms = expiry.kind == resp::Expiry::Kind::After ? run.context.now_ms : 0;
    if (!__builtin_add_overflow(expiry.milliseconds, from_ms, &at_ms)) return std::nullopt;
    return error_of(resp::invalid_expire_time("increx").text);
}

void store_increment(Run& run, const Record* old, const IncrexWords& words, Record record,
                     std::string_view event) {
    const int64_t old_ms = old ? old->expiry_ms : 0;
    const bool dates = words.time && !(words.only_without_deadline && old_ms);
    if (!dates) record.expiry_ms = words.persists ? 0 : old_ms;
    if (dates && run.is_past(record)) {
        if (old) run.remove(0);
        return run.notify(0, "del");
    }
    run.put(run.keys[0], std::move(record));
    run.notify(0, event);
    if (dates) run.notify(0, "expire");
    if (words.persists && old_ms) run.notify(0, "persist");
}

template <typename Steps>
Reply increment_within_bounds(Run& run, const IncrexWords& words, const Bytes* by) {
    using Number = typename Steps::Number;
    const auto wrong = [](const std::string& what) {
        return error_of("ERR " + what + " " + std::string(Steps::kWrong));
    };
    Number step = 1, value = 0, sum = 0;
    Number lowest = std::numeric_limits<Number>::lowest(),
           highest = std::numeric_limits<Number>::max();
    if (by && !Steps::parse(by->view(), step)) return wrong("Increment");
    if (!Steps::is_finite(step)) return Reply::error("ERR BYFLOAT increment cannot be Infinity");
    if (words.lowest && !Steps::parse(words.lowest->view(), lowest)) return wrong("LBOUND");
    if (words.highest && !Steps::parse(words.highest->view(), highest)) return wrong("UBOUND");
    if (lowest > highest) return Reply::error("ERR LBOUND can't be greater than UBOUND");
    int64_t deadline_ms = 0;
    if (auto error = parse_increx_deadline(run, words, deadline_ms)) return std::move(*error);

    const Record* old = run.live(0);
    if (old && old->type != Type::String) return Reply::error(kWrongType);
    if (old && (old->in_pieces || !Steps::parse(old->value.view(), value))) return wrong("value");
    if (!Steps::is_finite(value)) return Reply::error("ERR value cannot be Infinity");
    const bool fits = Steps::add(value, step, sum);
    if (!fits || sum < lowest || sum > highest) {
        if (!words.saturates) return Reply::array(Steps::reply(value), Steps::reply(0));
        sum = fits ? std::clamp(sum, lowest, highest) : step > 0 ? highest : lowest;
    }
    if (!Steps::subtract(sum, value, step)) return Reply::error(Steps::kStepTooLarge);
    store_increment(run, old, words, {.expiry_ms = deadline_ms, .value = Steps::text(sum)},
                    Steps::kEvent);
    return Reply::array(Steps::reply(sum), Steps::reply(step));
}

}  // namespace

// Replies with the number that the key then holds, and with the increment that was applied.
Reply increx(Run& run) {
    IncrexWords words;
    if (!words.parse(run.c.values)) return Reply::error(kSyntaxError);
    return words.by_float ? increment_within_bounds<FloatSteps>(run, words, words.by_float)
                          : increment_within_bounds<IntegerSteps>(run, words, words.by_integer);
}

}  // namespace asterias::kv
