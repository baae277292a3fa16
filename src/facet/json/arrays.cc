// The commands on the arrays of a document.
#include "facet/json/call.h"

namespace asterias::rejson {
namespace {

using kv::Reply;

int64_t length_of(const Match& array) { return static_cast<int64_t>(array.value.node->count); }

// A negative index counts from the end. An index beyond either end names the element at that end.
int64_t nearest(int64_t index, int64_t length) {
    return std::max<int64_t>(index < 0 ? index + length : std::min(index, length - 1), 0);
}

Range range_of(int64_t from, int64_t to) {
    return {static_cast<uint64_t>(from), static_cast<uint64_t>(to)};
}

Reply tell_array_lengths(JsonCall& call) {
    const Path path = call.path(0);
    if (!call.document().exists() && path.is_legacy) return Reply::nil();
    return call.read_each(path, Kind::Array, {kNoPath, kNoArray},
                          [](const Match& array) { return Reply::number(length_of(array)); });
}

Reply find_in_arrays(JsonCall& call) {
    const size_t given = call.values.size();
    const int64_t start = given > 2 ? call.integer(2) : 0, stop = given > 3 ? call.integer(3) : 0;
    if (given > 4) call.refuse_arity();
    const Value wanted = call.json(1).value;
    Document& document = call.document();
    if (!document.exists()) refuse(kNoPath);
    const JsonCall::LegacyErrors errors{kNoPath,
                                        "WRONGTYPE wrong type of path value - expected array"};
    return call.read_each(call.path(0), Kind::Array, errors, [&](const Match& array) {
        const int64_t length = length_of(array);
        const int64_t end = stop > 0 ? stop : std::max<int64_t>(stop + length, 0);
        Reply found = Reply::number(-1);
        document.all_of(*array.value.node, range_of(nearest(start, length), end),
                        [&](uint64_t position, const Value& item) {
                            if (document.equal(item, wanted, Document::Numbers::ByValueAndType))
                                found = count_reply(position);
                            return found.integer < 0;
                        });
        return found;
    });
}

// Inserts the values from the argument `first` on. Without an index, they come last.
Reply insert_values(JsonCall& call, size_t first, std::optional<int64_t> index) {
    std::vector<Parsed> added;
    for (size_t i = first; i < call.values.size(); ++i)
        added.push_back(call.json(i));
    Document& document = call.document();
    return call.change_each(call.path(0), Kind::Array, kNoArray, [&](const Match& array) {
        const int64_t length = length_of(array);
        int64_t at = index.value_or(length);
        if (at < 0) at += length;
        if (at < 0 || at > length) refuse("ERR index out of bounds");
        for (const Parsed& one : added) {
            check_depth(array.depth + 1, one);
            document.insert(*array.value.node, static_cast<uint64_t>(at++),
                            document.copy(one.value));
        }
        return Reply::number(length_of(array));
    });
}

Reply append_to_arrays(JsonCall& call) { return insert_values(call, 1, std::nullopt); }
Reply insert_into_arrays(JsonCall& call) { return insert_values(call, 2, call.integer(1)); }

Reply pop_from_arrays(JsonCall& call) {
    const bool has_format = call.values.size() > 1 && kv::is_word(call.values[0], "format");
    const auto shape = has_format ? call.format(1, "STRINGS") : std::nullopt;
    if (has_format && !call.is_resp3()) refuse(kFormatNeedsResp3);
    const size_t path_at = has_format ? 2 : 0;
    const Path path = call.path(path_at);
    if (shape && path.is_legacy) refuse("Legacy paths are supported only with FORMAT STRINGS");
    int64_t index = -1;  // also in the place of an argument that is no number
    if (call.values.size() <= path_at + 1 || !kv::parse_integer(call.word(path_at + 1), index))
        index = -1;
    Document& document = call.document();
    return call.change_each(path, Kind::Array, kNoArray, [&](const Match& array) {
        if (length_of(array) == 0) return Reply::nil();
        const int64_t at = nearest(index, length_of(array));
        const Value popped = document.at(*array.value.node, static_cast<uint64_t>(at));
        document.erase(*array.value.node, range_of(at, at + 1));
        return shape ? shaped_reply(document, popped, *shape) : text_reply(document, popped);
    });
}

Reply trim_arrays(JsonCall& call) {
    const int64_t start = call.integer(1), stop = call.integer(2);
    Document& document = call.document();
    return call.change_each(call.path(0), Kind::Array, kNoArray, [&](const Match& array) {
        const int64_t length = length_of(array);
        const int64_t end = std::min(nearest(stop, length) + 1, length);
        const int64_t begin = start >= length ? end : std::min(nearest(start, length), end);
        document.erase(*array.value.node, range_of(end, length));
        document.erase(*array.value.node, range_of(0, begin));
        return Reply::number(length_of(array));
    });
}

}  // namespace
}  // namespace asterias::rejson

namespace asterias::kv {

Reply json_arrappend(Run& run) { return rejson::answer(run, rejson::append_to_arrays); }
Reply json_arrindex(Run& run) { return rejson::answer(run, rejson::find_in_arrays); }
Reply json_arrinsert(Run& run) { return rejson::answer(run, rejson::insert_into_arrays); }
Reply json_arrlen(Run& run) { return rejson::answer(run, rejson::tell_array_lengths); }
Reply json_arrpop(Run& run) { return rejson::answer(run, rejson::pop_from_arrays); }
Reply json_arrtrim(Run& run) { return rejson::answer(run, rejson::trim_arrays); }

}  // namespace asterias::kv
