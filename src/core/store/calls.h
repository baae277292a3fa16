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

// The leader evaluates these calls itself, so commands.def omits them. See also lease.h.
inline constexpr int64_t kPositionCall = 508;  // service/replica/modes/near_reader.h
enum class LeaseStep : int16_t { Renew = 509, Look = 510, Note = 511 };

// The minimum numbers of keys and values of a command, derived from its arity.
struct CallSize {
    size_t keys, values;
};

struct CallRow {
    int64_t number;  // Command::number, or 0 for an unused row
    std::string_view name;
    bool write, grows;              // as in OpTraits
    bool unnamed_keys;              // the call reads keys that are not among its arguments
    bool whole_strings;             // the call needs whole strings, not just their beginning
    Level level;                    // the cluster level needed, also for the logged reply
    CallSize least;                 // a call with fewer arguments gets an error
    bool refuses_quietly = false;   // the call needs no log entry if it changes nothing
    bool errors_are_fatal = false;  // from this call on, an error rolls the transaction back
};

// Returns null if this version does not know the number.
const CallRow* find_call(int64_t number);
// Returns the call number of FacetRow::timer_call, or 0 if the facet has none.
int64_t timer_call_of(Facet facet);

// Makes a call on the collection of the facet.
Command facet_call(Facet facet, int64_t number, std::vector<Bytes> values);
// Makes a typed call. `call` is a value of the facet's enum Call.
auto typed_call(Facet facet, auto call, const auto& argument, size_t bytes_expected = 64) {
    return facet_call(facet, std::to_underlying(call), {members::encode(argument, bytes_expected)});
}

// Decodes the answer to a typed call. Returns nullopt if the reply is a refusal or an error. Calls
// the answer's member after_decoding() if it has one.
template <typename Answer>
std::optional<Answer> answer_in(const Reply& reply) {
    if (reply.kind != Reply::Kind::Bulk) return std::nullopt;
    auto answer = members::decode<Answer>(reply.text);
    if constexpr (requires { answer->after_decoding(); })
        if (answer) answer->after_decoding();
    return answer;
}

// Builds the key of an element in a facet's collection: the letter of its table, then each part.
// Strings are copied unchanged, and numbers take eight bytes, so that keys sort numerically.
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

// One page of a list. While `has_more` is true, the caller asks for the items after the last one.
template <typename Item>
struct Page {
    std::vector<Item> items{};
    bool has_more = false;
    WIRE_FIELDS(items, has_more)
};

}  // namespace asterias::kv
