// facet/parse/grammar.h: the table in which a feature describes the arguments of its commands.
// The table generates the parser and the syntax text of the Redis commands (here), the HTTP
// routes and their OpenAPI description (edge/http), the options of the command line
// (app/cli/port_operation.h), and docs/reference/options.md.
// 1. A command has positional arguments, followed by options in any order.
// 2. HTTP sends options in the order of their rows, and an Idempotency-Key covers that order. So
//    released rows keep their order, or a repeated request would differ between two versions.
// Threading: constant data and pure functions.
#pragma once

#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "proto/resp/command_table.h"

namespace asterias::grammar {

enum class Kind : uint8_t {
    Text,
    Body,       // HTTP takes it as the body, and the command line from standard input
    MediaType,  // HTTP takes it as the header Content-Type
    Json,       // any JSON document
    Object,     // a JSON object, which HTTP also takes as a text
    Pair,       // a name and a value, any number of times; HTTP takes them as one object
    Switch,     // a keyword without a value
    Count,
    Size,  // in bytes; the command line also takes units
    Time,  // in milliseconds; the command line takes seconds, or units
};

struct Type {
    Kind kind = Kind::Text;
    int64_t least = 0, most = INT64_MAX;  // the bounds of a number, or of a text's length
    std::string_view error{};             // the error text for a value outside these bounds
    std::string_view choices{};           // "a|b", for OpenAPI; the store function checks them

    constexpr bool is_number() const { return kind >= Kind::Count; }
};
inline constexpr Type kText, kSwitch{Kind::Switch}, kPair{Kind::Pair};

// The value of one argument in a command, within the bounds of its type.
struct Given {
    std::span<const Bytes> words;  // none for a switch, and two for a pair
    int64_t number = 0;

    const Bytes& text() const { return words[0]; }
    std::string_view view() const { return words[0].view(); }
};
// A function that writes a parsed value into the request passed to read(); see store_in().
using Store = Result<> (*)(void* request, const Given& given);

// Use this as a name in Traits to hide the argument from HTTP or from the command line.
inline constexpr std::string_view kHidden = "-";

struct Traits {
    std::string_view member{}, flag{};  // the names in HTTP and on the command line, if not derived
    // The default value. A positional argument needs a default only if it is optional in HTTP.
    std::optional<int64_t> by_default{};
    bool repeats = false;
    bool is_alternative = false;  // this option and the one before it exclude each other
    bool omits_zero = false;      // HTTP and the command line send no option for the value 0
};

struct Argument {
    std::string_view syntax;  // "key" if positional, or "DELAY milliseconds" for an option
    std::string_view name;    // "max-age" gives the flag --max-age, and the member max_age_ms
    Type type;
    Store store;
    std::string_view help;
    Traits traits{};

    constexpr bool is_option() const { return syntax[0] >= 'A' && syntax[0] <= 'Z'; }
    constexpr bool repeats() const { return traits.repeats || type.kind == Kind::Pair; }
    // These three are empty if the argument has no such name.
    constexpr std::string_view keyword() const {
        return syntax.substr(0, is_option() ? syntax.find(' ') : 0);
    }
    std::string member() const;
    std::string flag() const;  // without dashes if it is positional
};

// The route of a command. Its method is GET if the command only reads, and otherwise POST.
struct Http {
    std::string_view path{};        // empty if the command has no route
    std::string_view items{};       // the JSON member of the response that holds a list reply
    std::string_view cursor{};      // for a paged list, the item field to pass as AFTER
    std::string_view json_field{};  // the reply fields whose text is JSON, separated by spaces
};

struct Command {
    resp::CommandId id;
    std::initializer_list<Argument> fixed;
    std::span<const Argument> options{};  // at most 64
    std::string_view cli{};               // the CLI command with these options, such as "queue put"
    Http http{};

    const resp::CommandSpec& spec() const { return resp::command_spec(id); }
    std::vector<const Argument*> arguments() const;  // the positional ones, then the options
    std::string syntax() const;                      // as in proto/resp/command_syntax.h
    bool has_body() const;
    std::string_view method() const { return spec().flags & resp::kReadOnly ? "GET" : "POST"; }
};
using Table = std::span<const Command>;

// Requires: the table has this command, or a command with this number in commands.def.
const Command& find(Table table, resp::CommandId id);
const Command& find(Table table, int16_t call);

// A syntax error that the parser has found in the arguments of a command.
struct Mistake {
    enum class What : uint8_t { Unknown, Repeated, Excluded, NoValue, OutOfBounds };
    What what;
    const Command& command;
    const Argument* argument;  // null for Unknown; for Excluded, the conflicting option
    std::string_view keyword;  // as the client wrote it; empty for a positional argument
    std::string_view value{};  // the rejected value, for OutOfBounds
};
std::string explain(const Mistake& mistake);
std::string keywords_of(const Command& command);  // "COUNT, LEASE"

// Keeps the behaviour of released commands whose parsers differed. A new table needs none.
struct Dialect {
    std::string (*explain)(const Mistake&) = grammar::explain;
    bool takes_leading_zeros = false;
    bool takes_repeated_options = false;
};

// Returns InvalidArgument, with the whole error reply "ERR text".
std::unexpected<Error> refuse(std::string_view text);

// Parses the arguments after the command name into `request`, which must have the type that the
// command's Store functions expect. Errors: as refuse().
Result<> read(const Command& command, std::span<const Bytes> words, void* request,
              const Dialect& dialect = {});

template <typename Field>
void assign(Field& field, const Given& given) {
    if constexpr (std::is_same_v<Field, bool>)
        field = true;
    else if constexpr (std::is_integral_v<Field>)
        field = static_cast<Field>(given.number);
    else if constexpr (std::is_same_v<Field, Bytes>)
        field = given.text();
    else if constexpr (std::is_same_v<Field, std::string>)
        field = given.view();
    else if constexpr (requires { field.has_value(); })
        assign(field.emplace(), given);
    else
        assign(field.emplace_back(), given);
}

// Builds a Store function for a `Request`. The target is a member path, such as `&Request::step,
// &Step::key`, or a function that takes the request and a Given, and may return an error.
template <typename Request, auto first, auto... rest>
Result<> store_in(void* target, const Given& given) {
    Request& request = *static_cast<Request*>(target);
    if constexpr (std::is_member_object_pointer_v<decltype(first)>)
        assign(((request.*first).*....*rest), given);
    else if constexpr (std::is_void_v<decltype(first(request, given))>)
        first(request, given);
    else
        return first(request, given);
    return {};
}

}  // namespace asterias::grammar
