// wire/json/writer.h: writes JSON documents, without white space and in the order given.
//   json::Object().add("node", 1).add("zones", json::Array::of(zones)).text()
// A value is a string, an integer, a bool, nullptr, an optional of a value (null if it is empty),
// an Object, an Array, or one of the four wrappers below.
// 1. A string is text for people: each byte that is not UTF-8 becomes U+FFFD. Data loses nothing.
// 2. The text of an Object or Array is a whole document after every call.
// Threading: an Object or Array belongs to one thread.
#pragma once

#include <concepts>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace asterias::json {

// A ready document, which is embedded unchecked.
struct Raw {
    std::string_view document;
};
// A number with a fixed count of decimals, or null if the number is not finite.
struct Fixed {
    double number;
    int decimals;
};
// Any bytes: a string if they are UTF-8, else {"base64":"..."}.
struct Data {
    std::string_view bytes;
};
// A number, or a string if a double cannot tell the number from its neighbours.
struct Exact {
    int64_t number;
};

// Each of these appends one value to `out`.
void append(std::string& out, std::string_view text);
void append(std::string& out, Fixed value);
void append(std::string& out, Data value);
void append(std::string& out, Exact value);
void append_signed(std::string& out, int64_t number);
void append_unsigned(std::string& out, uint64_t number);
inline void append(std::string& out, Raw value) { out += value.document; }
inline void append(std::string& out, std::same_as<std::nullptr_t> auto) { out += "null"; }
template <std::integral T>
void append(std::string& out, T value) {
    static_assert(!std::same_as<T, char>, "pass a character as a string");
    if constexpr (std::same_as<T, bool>)
        out += value ? "true" : "false";
    else if constexpr (std::signed_integral<T>)
        append_signed(out, value);
    else
        append_unsigned(out, value);
}

// What Object and Array share: a text that ends with its closing bracket.
class Document {
public:
    bool empty() const { return text_.size() == 2; }
    const std::string& text() const& { return text_; }
    std::string text() && { return std::move(text_); }

protected:
    explicit Document(const char* brackets) : text_(brackets) {}
    // Takes the closing bracket away, so that the next item can be appended.
    std::string& reopen() {
        if (empty())
            text_.pop_back();
        else
            text_.back() = ',';
        return text_;
    }

private:
    std::string text_;
};

inline void append(std::string& out, const Document& value) { out += value.text(); }
template <class T>
void append(std::string& out, const std::optional<T>& value) {
    value ? append(out, *value) : append(out, nullptr);
}

class Object : public Document {
public:
    Object() : Document("{}") {}

    template <class Self>
    Self&& add(this Self&& self, std::string_view name, const auto& value) {
        std::string& out = self.reopen();
        append(out, name);
        out += ':';
        append(out, value);
        out += '}';
        return std::forward<Self>(self);
    }
    // Adds all fields of `more`.
    template <class Self>
    Self&& merge(this Self&& self, const Object& more) {
        if (!more.empty()) self.reopen().append(more.text(), 1);
        return std::forward<Self>(self);
    }
};

class Array : public Document {
public:
    Array() : Document("[]") {}

    // The array of `value_of(item)` for each of `items`.
    template <class ValueOf = std::identity>
    static Array of(auto&& items, const ValueOf& value_of = {}) {
        Array all;
        for (const auto& item : items)
            all.add(std::invoke(value_of, item));
        return all;
    }

    template <class Self>
    Self&& add(this Self&& self, const auto& value) {
        std::string& out = self.reopen();
        append(out, value);
        out += ']';
        return std::forward<Self>(self);
    }
};

// Writes an object with one long array piece by piece, with each item on a line of its own. The
// caller prints what begin(), each item() and end() return.
class Listing {
public:
    // The fields of `head`, and the start of the array `name`.
    static std::string begin(Object head, std::string_view name);
    std::string item(const Document& value);
    // The end of the array, the fields of `tail`, and the end of the line.
    static std::string end(const Object& tail = {});

private:
    bool first_ = true;
};

}  // namespace asterias::json
