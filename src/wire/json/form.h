// wire/json/form.h: reads an object that a person has written, such as a route or a flow.
// 1. A getter leaves its target alone if the member is missing, so the target holds the default.
// 2. Only the first mistake is kept, and the getters go on after it. The caller asks once.
// 3. A name matches with a hyphen or an underscore between its words.
// Threading: one owner.
#pragma once

#include <initializer_list>

#include "base/time.h"
#include "wire/json/json.h"

namespace asterias::json {

struct Mistake {
    std::string pointer;  // of the wrong member (RFC 6901), or of the object that lacks one
    std::string what;     // a sentence without a full stop, which names the member
};

// Takes "250ms", "10s", "1.5 min", "1h30m" and "2d", in any letter case, and "0".
std::optional<Duration> duration_of(std::string_view text);
// The shortest text that duration_of() reads as this time, in whole milliseconds.
std::string text_of(Duration time);

class Form {
public:
    // Both references outlive the form and those that it returns. Names are literals.
    Form(const Value& object, std::optional<Mistake>& first, std::string pointer = {});

    // Null if the object has no such member.
    const Value* member(std::string_view name);
    bool has(std::string_view name) { return member(name) != nullptr; }
    void require(std::string_view name);

    void text(std::string_view name, std::string& to, size_t bytes_max);
    void flag(std::string_view name, bool& to);
    void duration(std::string_view name, Duration& to, Duration least, Duration most);
    template <typename Number>
    void number(std::string_view name, Number& to, uint64_t least, uint64_t most) {
        if (const auto read = whole_number(name, least, most)) to = static_cast<Number>(*read);
    }
    // The words stand in the order of the enumerators.
    template <typename Enum>
    void choice(std::string_view name, Enum& to, std::initializer_list<std::string_view> words) {
        if (const auto read = position(name, words)) to = static_cast<Enum>(*read);
    }
    // These two take a single item in place of a list, too.
    std::vector<std::string> texts(std::string_view name, size_t items_max);
    std::vector<Form> tables(std::string_view name, size_t items_max);
    std::optional<Form> table(std::string_view name);

    // Reports a mistake in a member, whose name is put before `what`.
    void refuse(std::string_view name, std::string_view what);
    // Reports a member that was given twice, or that no getter has asked for.
    void finish();

    const Value& object() const { return *object_; }
    std::string pointer_of(std::string_view name) const;

private:
    std::optional<uint64_t> whole_number(std::string_view name, uint64_t least, uint64_t most);
    std::optional<size_t> position(std::string_view name,
                                   std::initializer_list<std::string_view> words);
    std::span<const Value> items(std::string_view name, size_t items_max);
    const Value* name_of(std::string_view name) const;

    const Value* object_;
    std::optional<Mistake>* first_;
    std::string pointer_;
    std::vector<std::string_view> known_;
};

}  // namespace asterias::json
