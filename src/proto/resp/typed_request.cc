#include "proto/resp/typed_request.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/check.h"

namespace asterias::api {

Option unless_empty(std::string_view text) { return text.empty() ? Option() : Option(text); }

}  // namespace asterias::api

namespace asterias::resp {
namespace {

// The table has no destructor, so requests may refer to it until the process ends.
std::string_view name_in_capitals(CommandId id) {
    static const auto kCapitals = [] {
        std::array<std::array<char, 48>, kCommandCount> all{};
        for (const CommandSpec& spec : command_table()) {
            auto& name = all[std::to_underlying(spec.id)];
            CHECK(spec.name.size() < name.size(), "the name of a command is short");
            std::ranges::copy(upper_case(spec.name), name.begin());
        }
        return all;
    }();
    return kCapitals[std::to_underlying(id)].data();
}

}  // namespace

Request write_request(CommandId id, std::string_view keywords,
                      std::initializer_list<RequestField> fields) {
    Request request;
    const std::string_view name = name_in_capitals(id);
    const size_t bar = name.find('|');  // a subcommand is named like "ACL|SETUSER"
    request.push_back(Bytes::literal(name.substr(0, bar)));
    if (bar != name.npos) request.push_back(Bytes::literal(name.substr(bar + 1)));
    for (const RequestField& field : fields) {
        const Bytes keyword = Bytes::literal(keywords.substr(0, keywords.find(',')));
        keywords.remove_prefix(keyword.size() + 1);
        for (const api::Word& word : field.positional)
            request.push_back(word.bytes);
        if (field.is_on || field.value) request.push_back(keyword);
        if (field.value) request.push_back(field.value->bytes);
        for (const auto& [first, second] : field.pairs) {
            request.push_back(keyword);
            request.push_back(first.bytes);
            request.push_back(second.bytes);
        }
    }
    return request;
}

Request page_request(const Request& list, size_t count, const api::Option& after) {
    Request request;
    for (const Bytes& word : list)
        request.push_back(word);
    request.push_back(Bytes::literal("COUNT"));
    request.push_back(api::Word(count).bytes);
    if (!after) return request;
    request.push_back(Bytes::literal("AFTER"));
    request.push_back(after->bytes);
    return request;
}

std::vector<std::string> strings_of(const Request& request) {
    std::vector<std::string> words;
    words.reserve(request.size());
    for (const Bytes& word : request)
        words.push_back(word.str());
    return words;
}

}  // namespace asterias::resp
