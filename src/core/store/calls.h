// core/store/calls.h: calls, which are the commands that have a row in the commands.def of a facet.
// The row names the function that evaluates the call, and doors read the same rows. The argument
// of a typed call is a struct (wire/members.h), and so is its answer.
#pragma once

#include <utility>

#include "base/big_endian.h"
#include "core/store/facet.h"
#include "core/store/level.h"
#include "core/store/op.h"
#include "core/store/reply/reply.h"
#include "wire/members.h"

namespace asterias::kv {

inline constexpr int64_t kCallNumbersMax = 1024;

// The leader evaluates these calls itself, so they have no rows. lease.h describes the steps.
inline constexpr int64_t kPositionCall = 508;  // service/replica/modes/position.h
enum class LeaseStep : int16_t { Renew = 509, Look = 510, Note = 511 };

// How many keys and values a command has at least, by its arity.
struct CallSize {
    size_t keys, values;
};

struct CallRow {
    int64_t number;  // Command::number; 0: none
    std::string_view name;
    bool write, grows;              // as in OpTraits
    bool unnamed_keys;              // it reads keys that are not among its arguments
    bool whole_strings;             // it needs the whole record of a string, not just the beginning
    Level level;                    // that the cluster needs: replies stand in the log, too
    CallSize least;                 // else the answer is an error
    bool refuses_quietly = false;   // it needs no log entry if it changes nothing
    bool errors_are_fatal = false;  // from this call on, an error takes its transaction back
};

// Returns null if this version does not know the number.
const CallRow* find_call(int64_t number);
// The number of FacetRow::timer_call, or 0 if the facet has none.
int64_t timer_call_of(Facet facet);

// Makes a call on the collection of the facet.
Command facet_call(Facet facet, int64_t number, std::vector<Bytes> values);
// Makes a typed call. `call` is a value of the facet's enum Call.
auto typed_call(Facet facet, auto call, const auto& argument, size_t bytes_expected = 64) {
    return facet_call(facet, std::to_underlying(call), {members::encode(argument, bytes_expected)});
}

// The answer to a typed call, or nothing if the reply is a refusal or an error. An answer may have
// a member after_decoding(), which this function calls.
template <typename Answer>
std::optional<Answer> answer_in(const Reply& reply) {
    if (reply.kind != Reply::Kind::Bulk) return std::nullopt;
    auto answer = members::decode<Answer>(reply.text);
    if constexpr (requires { answer->after_decoding(); })
        if (answer) answer->after_decoding();
    return answer;
}

// The own key of an element in the collection of a facet: the letter of its table, and then each
// part. A text stands as it is, and a number has eight bytes, so that keys sort by it.
template <typename Table>
    requires std::is_enum_v<Table>
std::string key_of(Table table, const auto&... parts) {
    std::string key(1, static_cast<char>(table));
    [[maybe_unused]] const auto add = [&key]<typename Part>(const Part& part) {
        if constexpr (std::is_integral_v<Part>)
            key += big_endian(part);
        else
            key += part;
    };
    (add(parts), ...);
    return key;
}

// A part of a list. The caller asks for the items behind the last one while the page has more.
template <typename Item>
struct Page {
    std::vector<Item> items{};
    bool has_more = false;
    WIRE_FIELDS(items, has_more)
};

}  // namespace asterias::kv
