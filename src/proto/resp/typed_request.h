// proto/resp/typed_request.h: a command as a struct, for code that calls another feature. The
// struct converts to a Request, so the gateway checks and records it like the command of a client.
// 1. The words have the order of REQUEST_FIELDS. The type of a member gives its form:
//      Word, Words   one positional argument, or any number of them
//      Option        a keyword and a value, if the value is set
//      Pairs         a keyword, a name and a value, for each pair
//      bool          a keyword, if it is true
// 2. A keyword is the member's name in capitals, without underscores and without a leading `is_`.
//    So `content_type` gives CONTENTTYPE, and `is_dead` gives DEAD.
// 3. For the connection of a client, the struct also converts to a vector of strings.
// Threading: pure functions.
#pragma once

#include <array>
#include <concepts>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"
#include "proto/resp/command_table.h"
#include "proto/resp/request.h"

// `id` is an enumerator of CommandId, and the other arguments are the members.
#define REQUEST_FIELDS(id, ...)                                                           \
    operator resp::Request() const {                                                      \
        static constexpr auto kKeywords = resp::keywords_for(#__VA_ARGS__);               \
        return resp::write_request(resp::CommandId::id, kKeywords.data(), {__VA_ARGS__}); \
    }                                                                                     \
    operator std::vector<std::string>() const { return resp::strings_of(*this); }

namespace asterias::api {

// The value of one argument. Bytes are shared, and every other text is copied.
struct Word {
    Word(Bytes given) : bytes(std::move(given)) {}
    Word(std::string_view text) : bytes(Bytes::copy(text)) {}
    Word(const std::string& text) : bytes(Bytes::copy(text)) {}
    Word(const char* text) : bytes(Bytes::copy(text)) {}
    Word(std::integral auto number) : Word(std::to_string(number)) {}
    Word(Duration time) : Word(time / milliseconds(1)) {}

    Bytes bytes;
};
using Words = std::vector<Word>;
using Option = std::optional<Word>;
using Pairs = std::vector<std::pair<Word, Word>>;

Option unless_empty(std::string_view text);

}  // namespace asterias::api

namespace asterias::resp {

// Turns "queue, is_dead" into "QUEUE,DEAD,". A list that is too long does not compile.
consteval std::array<char, 96> keywords_for(std::string_view members) {
    std::array<char, 96> keywords{};
    size_t size = 0;
    for (size_t i = 0; i < members.size(); ++i) {
        if ((i == 0 || members[i - 1] == ' ') && members.substr(i).starts_with("is_")) i += 3;
        const char letter = members[i];
        if (letter == ' ' || letter == '_') continue;
        keywords[size++] = letter >= 'a' ? static_cast<char>(letter - 'a' + 'A') : letter;
    }
    keywords[size] = ',';
    keywords[size + 1] = '\0';
    return keywords;
}

// Refers to one member of a typed request. It is no template, so a request is cheap to compile.
struct RequestField {
    RequestField(const api::Word& word) : positional(&word, 1) {}
    RequestField(const api::Words& words) : positional(words) {}
    RequestField(const api::Option& option) : value(option ? &*option : nullptr) {}
    RequestField(const api::Pairs& given) : pairs(given) {}
    RequestField(bool given) : is_on(given) {}

    std::span<const api::Word> positional;
    const api::Word* value = nullptr;
    std::span<const std::pair<api::Word, api::Word>> pairs;
    bool is_on = false;
};

// Requires: `keywords` is from keywords_for(), and has static storage.
Request write_request(CommandId id, std::string_view keywords,
                      std::initializer_list<RequestField> fields);

// Returns the request for one page of a list, which adds the options COUNT and AFTER.
Request page_request(const Request& list, size_t count, const api::Option& after);

std::vector<std::string> strings_of(const Request& request);

// Returns the words after the name, which are the values of a facet's call.
inline std::vector<Bytes> values_of(const Request& request) {
    return {request.begin() + 1, request.end()};
}

}  // namespace asterias::resp
