// core/store/reply/typed.h: a reply that is a map, as a struct. The command writes its reply from
// the struct and the caller reads the reply into it, so the compiler checks the names of both.
// 1. The fields have the names of the members, in the order of REPLY_FIELDS. Clients see both.
// 2. A bool is written as 0 or 1, an empty optional as nil, and a vector as an array. An empty
//    IfSet is left out. A member that is a Reply is passed on as it is.
// 3. Older and newer nodes answer, too: a field that is missing or nil keeps its default, and an
//    unknown field is ignored. An error reply has no fields.
// Threading: pure functions.
#pragma once

#include <algorithm>
#include <concepts>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "core/store/reply/reply.h"

// The function is a template, so only a file that writes or reads the struct compiles it.
#define REPLY_FIELDS(...) \
    void visit_fields(auto& visit) { visit(#__VA_ARGS__, __VA_ARGS__); }
// For a struct whose fields follow those of its base class.
#define MORE_REPLY_FIELDS(Base, ...)      \
    void visit_fields(auto& visit) {      \
        Base::visit_fields(visit);        \
        visit(#__VA_ARGS__, __VA_ARGS__); \
    }

namespace asterias::kv {

template <typename T>
struct IfSet : std::optional<T> {
    using std::optional<T>::optional;
};

// Names and values in turn. RESP2 sends both kinds as a flat array.
template <Reply::Kind kind>
struct Alternating : std::vector<std::optional<Bytes>> {
    // Returns the names with their values, in which nil is an empty text.
    std::vector<std::pair<std::string, std::string>> texts() const {
        std::vector<std::pair<std::string, std::string>> all;
        all.reserve(size() / 2);
        for (size_t i = 0; i + 1 < size(); i += 2)
            all.emplace_back(at(i).value_or(Bytes()).str(), at(i + 1).value_or(Bytes()).str());
        return all;
    }
};

template <typename T>
Reply to_reply(T value);
// `Value` is a Reply inside a node, or a resp::Value in a client.
template <typename T, typename Value>
T from_reply(const Value& reply);

namespace typed {

// Removes the first name from a list such as "a, b, c", and returns that name.
inline std::string_view take_name(std::string_view& names) {
    const std::string_view name = names.substr(0, names.find(','));
    names.remove_prefix(std::min(names.size(), name.size() + 2));
    return name;
}

template <typename T>
inline constexpr Reply::Kind kListKind = Reply::Kind::Array;
template <Reply::Kind kind>
inline constexpr Reply::Kind kListKind<Alternating<kind>> = kind;

struct MapWriter {
    void operator()(std::string_view names, auto&... members) {
        map.items.reserve(map.items.size() + 2 * sizeof...(members));
        (add(take_name(names), members), ...);
    }
    template <typename T>
    void add(std::string_view name, T& member) {
        map.items.push_back(Reply::bulk(Bytes::literal(name)));
        map.items.push_back(to_reply(std::move(member)));
    }
    template <typename T>
    void add(std::string_view name, IfSet<T>& member) {
        if (member) add(name, *member);
    }

    Reply map = Reply::list(Reply::Kind::Map);
};

template <typename Value>
struct MapReader {
    void operator()(std::string_view names, auto&... members) {
        (read(take_name(names), members), ...);
    }
    template <typename T>
    void read(std::string_view name, T& member) {
        if (const Value* value = find(name)) member = from_reply<T>(*value);
    }
    // The search begins after the previous field, where it ends at once if the order is the same.
    const Value* find(std::string_view name) {
        const size_t count = items.size() / 2;
        for (size_t tried = 0; tried < count; ++tried) {
            const size_t at = next < count ? next : 0;
            next = at + 1;
            if (items[2 * at].text.view() != name) continue;
            const Value& value = items[2 * at + 1];
            return value.kind == Value().kind ? nullptr : &value;
        }
        return nullptr;
    }

    const std::vector<Value>& items;
    size_t next = 0;
};

}  // namespace typed

template <typename T>
Reply to_reply(T value) {
    if constexpr (std::same_as<T, Reply>) {
        return value;
    } else if constexpr (std::integral<T>) {
        return Reply::number(static_cast<int64_t>(value));
    } else if constexpr (std::same_as<T, Bytes>) {
        return Reply::bulk(std::move(value));
    } else if constexpr (std::same_as<T, std::string>) {
        return Reply::bulk(Bytes::copy(value));
    } else if constexpr (requires { value.has_value(); }) {
        return value ? to_reply(std::move(*value)) : Reply::nil();
    } else if constexpr (requires { value.begin(); }) {
        Reply list = Reply::list(typed::kListKind<T>);
        list.items.reserve(value.size());
        for (auto& item : value)
            list.items.push_back(to_reply(std::move(item)));
        return list;
    } else {
        typed::MapWriter writer;
        value.visit_fields(writer);
        return std::move(writer.map);
    }
}

template <typename T, typename Value>
T from_reply(const Value& reply) {
    if constexpr (std::same_as<T, Value>) {
        return reply;
    } else if constexpr (std::integral<T>) {
        return static_cast<T>(reply.integer);
    } else if constexpr (std::same_as<T, Bytes>) {
        return reply.text;
    } else if constexpr (std::same_as<T, std::string>) {
        return reply.text.str();
    } else if constexpr (requires(T value) { value.has_value(); }) {
        return reply.kind == Value().kind ? T() : T(from_reply<typename T::value_type>(reply));
    } else if constexpr (requires(T value) { value.begin(); }) {
        T list;
        list.reserve(reply.items.size());
        for (const Value& item : reply.items)
            list.push_back(from_reply<typename T::value_type>(item));
        return list;
    } else {
        T record{};
        typed::MapReader<Value> reader{reply.items};
        record.visit_fields(reader);
        return record;
    }
}

// Reads a reply that is a list of maps.
template <typename Row, typename Value>
std::vector<Row> rows_from_reply(const Value& reply) {
    return from_reply<std::vector<Row>>(reply);
}

}  // namespace asterias::kv
