// facet/json/call.h: what the functions of all JSON commands share.
#pragma once

#include <functional>

#include "core/store/reply/reply.h"
#include "facet/json/document.h"
#include "facet/json/parse.h"
#include "facet/json/path.h"

namespace asterias::rejson {

// Values as JSON text, and as the types of RESP.
// Each function throws Refusal if the command's reply grows beyond reply-bytes-max.
struct Layout {
    std::string_view indent{}, newline{}, space{};
};

// A bulk string with the text of the value.
kv::Reply text_reply(Document& document, const Value& value, const Layout& layout = {});
// A bulk string with the text that a string, or the name of a member, stands for.
kv::Reply string_reply(Workspace& work, std::string_view token);
// An integer or a double.
kv::Reply number_reply(std::string_view token);

enum class Shape : uint8_t {
    Tagged,   // JSON.RESP: a container is an array that begins with its bracket
    Shallow,  // FORMAT EXPAND1: strings and containers are JSON text
    Native,   // FORMAT EXPAND: the arrays and maps of RESP3
};
kv::Reply shaped_reply(Document& document, const Value& value, Shape shape,
                       const Layout& layout = {});

inline constexpr std::string_view kNoKey =
    "ERR could not perform this operation on a key that doesn't exist";
inline constexpr std::string_view kNoPath = "ERR Path does not exist";
inline constexpr std::string_view kNoArray = "ERR Path does not exist or not an array";
inline constexpr std::string_view kNoObject = "ERR Path does not exist or not an object";
inline constexpr std::string_view kStringExpected =
    "WRONGTYPE wrong type of path value - expected string";
inline constexpr std::string_view kFormatNeedsResp3 =
    "ERR FORMAT argument is not supported on RESP2";

class JsonCall {
public:
    explicit JsonCall(kv::Run& evaluated)
        : run(evaluated), values(evaluated.c.values), work(evaluated.elements) {}

    bool is_resp3() const { return run.c.number2 == 3; }
    // These read values[at]. Without that argument, the path is the legacy path of the root.
    Path path(size_t at) const { return Path(at < values.size() ? values[at].view() : "."); }
    Parsed json(size_t at) { return parse(work, word(at)); }
    int64_t integer(size_t at) const;
    std::string_view word(size_t at) const;
    // The shape that the argument of FORMAT names, or nothing for `plain`, which stands for text.
    std::optional<Shape> format(size_t at, std::string_view plain) const;
    [[noreturn]] void refuse_arity() const;

    // The document at the first key. The second function refuses a key that is absent.
    Document& document();
    Document& existing();
    Matches select(const Path& path) { return rejson::select(existing(), compile(work, path)); }

    using Action = std::function<kv::Reply(const Match&)>;
    // For JSONPath, returns what `action` gives for each match of the kind, and nil for the others.
    // For a legacy path, returns that for the first match, or throws one of the two errors.
    struct LegacyErrors {
        std::string_view no_match, other_kind;  // without `no_match`, the reply is nil
    };
    kv::Reply read_each(const Path& path, std::optional<Kind> kind, LegacyErrors errors,
                        const Action& action);
    // The same for a change, after which the document is stored. A legacy path also changes all
    // matches, and returns the reply for the last one, unless `legacy_error` is empty.
    kv::Reply change_each(const Path& path, Kind kind, std::string_view legacy_error,
                          const Action& action);

    kv::Run& run;
    const std::vector<Bytes>& values;
    Workspace work;

private:
    std::optional<Document> document_;
};

// Runs the function of a command, and turns a Refusal into an error that has changed nothing.
kv::Reply answer(kv::Run& run, kv::Reply (*command)(JsonCall&));

// Throws Refusal unless `parsed` may stand inside `depth` containers.
void check_depth(size_t depth, const Parsed& parsed);

inline kv::Reply count_reply(uint64_t count) {
    return kv::Reply::number(static_cast<int64_t>(count));
}

}  // namespace asterias::rejson
