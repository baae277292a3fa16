// The commands that only read a document, apart from those on arrays.
#include <set>

#include "facet/json/call.h"
#include "wire/json/tokens.h"

namespace asterias::rejson {
namespace {

using kv::Reply;

// The first match of a legacy path, or an array of all matches.
std::optional<Value> result_of(Document& document, std::span<const Step> steps, bool is_legacy) {
    const Matches matches = select(document, steps);
    document.work.let_go(matches.size() * sizeof(Match));
    if (is_legacy) return matches.empty() ? std::nullopt : std::optional(matches[0].value);
    document.work.hold(matches.size() * sizeof(Value));
    std::vector<Value> values(matches.size());
    std::ranges::transform(matches, values.begin(), &Match::value);
    return document.work.container(kArrayText, std::move(values));
}

struct GetOptions {
    std::vector<std::string_view> paths;
    Layout layout;
    std::optional<Shape> shape;
};

GetOptions options_of_get(const JsonCall& call) {
    GetOptions options;
    for (size_t i = 0; i < call.values.size(); ++i) {
        const Bytes& word = call.values[i];
        if (kv::is_word(word, "format")) {
            if (!call.is_resp3() && options.paths.empty()) refuse(kFormatNeedsResp3);
            options.shape = call.format(++i, "STRING");
        } else if (kv::is_word(word, "indent")) {
            options.layout.indent = call.word(++i);
        } else if (kv::is_word(word, "newline")) {
            options.layout.newline = call.word(++i);
        } else if (kv::is_word(word, "space")) {
            options.layout.space = call.word(++i);
        } else if (!kv::is_word(word, "noescape")) {
            options.paths.push_back(word.view());
        }
    }
    if (options.paths.empty()) options.paths.emplace_back(".");
    return options;
}

// An array of the matches of each path.
Reply get_shaped(Document& document, const GetOptions& options, Shape shape) {
    Reply all = Reply::list();
    for (const std::string_view path : options.paths) {
        document.work.answer(0);
        Reply& of_path = all.items.emplace_back(Reply::list());
        const auto steps = compile_if_valid(document.work, Path(path));
        for (const Match& match : steps ? select(document, *steps) : Matches())
            of_path.items.push_back(shaped_reply(document, match.value, shape, options.layout));
    }
    return all;
}

// An object with the result of each valid path. One JSONPath among them makes all results arrays.
Value get_several(Document& document, std::span<const std::string_view> paths) {
    const bool is_legacy =
        std::ranges::all_of(paths, [](auto path) { return Path(path).is_legacy; });
    std::set<std::string_view> seen;
    std::vector<Value> members;
    for (const std::string_view path : paths) {
        const auto steps = compile_if_valid(document.work, Path(path));
        if (!steps || !seen.insert(path).second) continue;
        const auto result = result_of(document, *steps, is_legacy);
        if (!result) refuse(kNoPath);
        std::string name;
        json::append_string_token(name, path);
        members.push_back({document.work.keep(name), result->text, result->node});
    }
    return document.work.container(kObjectText, std::move(members));
}

Reply get_values(JsonCall& call) {
    const GetOptions options = options_of_get(call);
    Document& document = call.document();
    if (!document.exists()) return Reply::nil();
    if (options.shape && call.is_resp3()) return get_shaped(document, options, *options.shape);
    if (options.paths.size() > 1)
        return text_reply(document, get_several(document, options.paths), options.layout);
    const Path path(options.paths[0]);
    const auto result = result_of(document, compile(call.work, path), path.is_legacy);
    if (!result) refuse(kNoPath);
    return text_reply(document, *result, options.layout);
}

Reply get_from_each(JsonCall& call) {
    const Path path = call.path(0);
    const auto steps = compile_if_valid(call.work, path);
    Reply all = Reply::list();
    all.items.resize(call.run.keys.size());
    for (size_t key = 0; key < all.items.size(); ++key) {
        const kv::Record* record = call.run.live(key);
        if (!steps || !record || record->type != kv::Type::Json) continue;
        Document document(call.run, key, call.work);
        if (const auto result = result_of(document, *steps, path.is_legacy))
            all.items[key] = text_reply(document, *result);
    }
    return all;
}

Reply type_reply(const Match& match) {
    constexpr std::string_view kNames[] = {"null",   "boolean", "number",
                                           "string", "array",   "object"};
    const Value& value = match.value;
    const bool is_whole =
        value.is(Kind::Number) && value.text.find_first_of(".e") == value.text.npos;
    return Reply::bulk(
        Bytes::literal(is_whole ? "integer" : kNames[std::to_underlying(value.kind())]));
}

Reply tell_types(JsonCall& call) {
    Reply types =
        call.document().exists() ? call.read_each(call.path(0), {}, {}, type_reply) : Reply::nil();
    if (call.is_resp3()) return Reply::array(std::move(types));
    return types;
}

Reply tell_string_lengths(JsonCall& call) {
    const Path path = call.path(0);
    if (!call.document().exists() && path.is_legacy) return Reply::nil();
    return call.read_each(path, Kind::String, {kNoPath, kStringExpected}, [&](const Match& match) {
        call.work.spend(4 * match.value.text.size());
        return count_reply(json::text_in_token(match.value.text).size());
    });
}

Reply tell_member_names(JsonCall& call) {
    const Path path = call.path(0);
    if (!call.document().exists() && path.is_legacy) return Reply::nil();
    return call.read_each(path, Kind::Object, {.other_kind = kNoObject}, [&](const Match& match) {
        Reply names = Reply::list();
        call.document().for_each(*match.value.node, [&](uint64_t, const Value& member) {
            names.items.push_back(string_reply(call.work, member.name));
        });
        return names;
    });
}

Reply tell_member_counts(JsonCall& call) {
    const Path path = call.path(0);
    if (!call.document().exists()) return path.is_legacy ? Reply::nil() : Reply::error(kNoObject);
    return call.read_each(path, Kind::Object,
                          {.other_kind = "WRONGTYPE wrong type of path value - expected object"},
                          [](const Match& match) { return count_reply(match.value.node->count); });
}

Reply tell_as_resp(JsonCall& call) {
    if (!call.document().exists()) return Reply::nil();
    return call.read_each(call.path(0), {}, {kNoPath}, [&](const Match& match) {
        return shaped_reply(call.document(), match.value, Shape::Tagged);
    });
}

Reply tell_sizes(JsonCall& call) {
    const Path path = call.path(1);
    if (!call.document().exists()) return path.is_legacy ? Reply::number(0) : Reply::list();
    return call.read_each(path, {}, {kNoPath},
                          [](const Match& match) { return count_reply(match.value.bytes()); });
}

}  // namespace
}  // namespace asterias::rejson

namespace asterias::kv {

Reply json_debug_memory(Run& run) { return rejson::answer(run, rejson::tell_sizes); }
Reply json_get(Run& run) { return rejson::answer(run, rejson::get_values); }
Reply json_mget(Run& run) { return rejson::answer(run, rejson::get_from_each); }
Reply json_objkeys(Run& run) { return rejson::answer(run, rejson::tell_member_names); }
Reply json_objlen(Run& run) { return rejson::answer(run, rejson::tell_member_counts); }
Reply json_resp(Run& run) { return rejson::answer(run, rejson::tell_as_resp); }
Reply json_strlen(Run& run) { return rejson::answer(run, rejson::tell_string_lengths); }
Reply json_type(Run& run) { return rejson::answer(run, rejson::tell_types); }

}  // namespace asterias::kv
