// wire/admin/fields.h: writes a struct as a JSON object, and reads it back.
// 1. The fields have the names of the members, in the order of JSON_FIELDS.
// 2. An empty optional is left out. An unexpected value is written as {"error":TEXT}.
// 3. Older and newer nodes answer, too: a missing field keeps its default, and an unknown one is
//    ignored.
// Threading: pure functions.
#pragma once

#include <charconv>
#include <expected>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "wire/json/json.h"
#include "wire/json/writer.h"

#define JSON_FIELDS(...)                                            \
    static constexpr std::string_view kFieldNames = #__VA_ARGS__;   \
    void json_fields(const auto& visitor) { visitor(__VA_ARGS__); } \
    void json_fields(const auto& visitor) const { visitor(__VA_ARGS__); }

namespace asterias::admin {

using Texts = std::map<std::string, std::string>;

template <class T>
concept Record = requires { T::kFieldNames; };

namespace detail {

template <class T, template <class...> class Template>
inline constexpr bool kIs = false;
template <template <class...> class Template, class... Arguments>
inline constexpr bool kIs<Template<Arguments...>, Template> = true;

// Removes the first name from a list such as "a, b, c", and returns that name.
std::string_view take_name(std::string_view& names);
// Returns the clearer second name under which a released field is also written, or "" if none.
std::string_view alias_of(std::string_view name);

template <class T>
void for_each_field(T& record, const auto& visit) {
    std::string_view names = T::kFieldNames;
    record.json_fields([&](auto&... members) { (visit(take_name(names), members), ...); });
}

template <class T>
auto write(const T& value) {
    if constexpr (Record<T>) {
        json::Object object;
        for_each_field(value, [&object]<class M>(std::string_view name, const M& member) {
            for (; !name.empty(); name = alias_of(name)) {
                if constexpr (!kIs<M, std::optional>)
                    object.add(name, write(member));
                else if (member)
                    object.add(name, write(*member));
            }
        });
        return object;
    } else if constexpr (kIs<T, std::expected>) {
        return value ? write(*value) : json::Object().add("error", value.error());
    } else if constexpr (kIs<T, std::vector>) {
        return json::Array::of(value, [](const auto& item) { return write(item); });
    } else if constexpr (std::same_as<T, Texts>) {
        json::Object object;
        for (const auto& [name, text] : value)
            object.add(name, text);
        return object;
    } else if constexpr (std::is_enum_v<T>) {
        return to_string(value);
    } else if constexpr (requires { value.value; }) {
        return value.value;
    } else {
        return value;
    }
}

// A record with a private default constructor declares this function as its friend.
template <class T>
T blank() {
    return T();
}

template <class T>
void read(const json::Value& from, T& value) {
    if constexpr (Record<T>) {
        for_each_field(value, [&from](std::string_view name, auto& member) {
            if (const json::Value* field = from.find(name)) read(*field, member);
        });
    } else if constexpr (kIs<T, std::optional>) {
        read(from, value.emplace());
    } else if constexpr (kIs<T, std::expected>) {
        if (from.has("error"))
            value = std::unexpected(from.string("error"));
        else
            read(from, *value);
    } else if constexpr (kIs<T, std::vector>) {
        for (const json::Value& item : from.items)
            read(item, value.emplace_back(blank<typename T::value_type>()));
    } else if constexpr (std::same_as<T, Texts>) {
        for (size_t i = 0; i + 1 < from.items.size(); i += 2)
            value[from.items[i].text.str()] = from.items[i + 1].text.str();
    } else if constexpr (std::is_enum_v<T>) {
        from_string(from.text.view(), value);
    } else if constexpr (std::same_as<T, std::string>) {
        value = from.text.str();
    } else if constexpr (std::same_as<T, bool>) {
        value = from.text.view() == "true";
    } else if constexpr (requires { value.value; }) {
        read(from, value.value);
    } else {
        const std::string_view digits = from.text.view();
        std::from_chars(digits.data(), digits.data() + digits.size(), value);
    }
}

}  // namespace detail

template <Record T>
json::Object to_json(const T& record) {
    return detail::write(record);
}

template <Record T>
T from_json(const json::Value& object) {
    T record{};
    detail::read(object, record);
    return record;
}

// Returns a record with default values if `text` is not JSON.
template <Record T>
T from_text(std::string_view text) {
    return from_json<T>(json::parse_or_null(text));
}

}  // namespace asterias::admin
