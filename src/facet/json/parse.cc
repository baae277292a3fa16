// nlohmann/json reads the text, and reports each token. Its own document type is not used.
#include "facet/json/parse.h"

#define JSON_NO_IO
#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <numeric>

#include "wire/json/json.h"
#include "wire/json/tokens.h"

namespace asterias::rejson {
namespace {

// The library tells its errors apart only by their messages. The first row that matches counts.
struct Wording {
    std::string_view of_library, of_redis;
    std::string_view unfinished{};  // what the text has ended in, if it has
};
constexpr Wording kWordings[] = {
    {"number overflow", "number out of range"},
    {"; expected end of input", "trailing characters"},
    {"parsing object separator", "expected `:`", "an object"},
    {"parsing object -", "expected `,` or `}`", "an object"},
    {"parsing array -", "expected `,` or `]`", "a list"},
    {"- invalid string: control",
     "control character (\\u0000-\\u001F) found while parsing a string"},
    {"- invalid string: surrogate", "lone leading surrogate in hex escape", "a string"},
    {"- invalid string", "invalid escape", "a string"},
    {"parsing object key", "key must be a string", "an object"},
    {"- invalid number", "invalid number", "a value"},
    {"", "expected value", "a value"},
};

// Leaves one member of each name.
void merge_duplicates(Workspace& work, std::vector<Value>& members) {
    if (members.size() < 2) return;
    work.spend(members.size() * std::bit_width(members.size()) * kValueWork / 2);
    std::vector<size_t> order(members.size());
    std::iota(order.begin(), order.end(), size_t{0});
    std::ranges::sort(order, {}, [&members](size_t i) { return std::pair(members[i].name, i); });
    Value* first = nullptr;
    for (const size_t i : order) {
        if (!first || first->name != members[i].name)
            first = &members[i];
        else
            *first = std::exchange(members[i], {});
    }
    std::erase_if(members, [](const Value& member) { return member.name.empty(); });
}

// Has the interface nlohmann::json_sax.
class TreeBuilder {
public:
    TreeBuilder(Workspace& work, std::string_view text) : work_(work), text_(text) {}

    const Parsed& parsed() const { return parsed_; }

    bool null() { return add({}); }
    bool boolean(bool truth) { return add({.text = truth ? "true" : "false"}); }
    bool number_integer(int64_t number) {
        return add({.text = work_.keep(std::to_string(number))});
    }
    bool number_unsigned(uint64_t number) {
        return add({.text = work_.keep(std::to_string(number))});
    }
    bool number_float(double number, const std::string&) {
        constexpr uint64_t kRealWork = 256;
        work_.spend(kRealWork);
        if (!open_.empty() && open_.back().is(Kind::Array))
            parsed_.largest = std::max(parsed_.largest, std::abs(number));
        token_.clear();
        json::append_real_token(token_, number);
        return add({.text = work_.keep(token_)});
    }
    bool string(const std::string& text) { return add({.text = token_of(text)}); }
    bool binary(const nlohmann::json::binary_t&) { return false; }
    bool key(const std::string& name) {
        name_ = token_of(name);
        return true;
    }
    bool start_object(size_t) { return begin(kObjectText); }
    bool start_array(size_t) { return begin(kArrayText); }
    bool end_object() {
        merge_duplicates(work_, open_.back().node->items);
        return end_array();
    }
    bool end_array() {
        Node& node = *open_.back().node;
        node.count = node.items.size();
        open_.pop_back();
        return true;
    }

    bool parse_error(size_t read, const std::string&, const std::exception& error) {
        // A message quotes the text that was read last, which must not be taken for its own words.
        const std::string_view whole = error.what();
        const size_t quoted = std::min(whole.find("; last read"), whole.size());
        std::string message(whole.substr(0, quoted));
        if (whole.ends_with(kWordings[1].of_library)) message += kWordings[1].of_library;
        const Wording& wording = *std::ranges::find_if(
            kWordings, [&message](const Wording& row) { return message.contains(row.of_library); });
        if (read > text_.size() && !wording.unfinished.empty())
            refuse_at(read, "EOF while parsing " + std::string(wording.unfinished));
        const bool closes =
            message.contains("unexpected ']'") || message.contains("unexpected '}'");
        const std::string_view before = text_.substr(0, read - 1);
        const size_t last = before.find_last_not_of(" \t\r\n");
        if (closes && last != before.npos && before[last] == ',') refuse_at(read, "trailing comma");
        const bool is_in_word = !before.empty() && before.back() >= 'a' && before.back() <= 'z';
        refuse_at(read, is_in_word && message.contains("value - invalid literal")
                            ? "expected ident"
                            : wording.of_redis);
    }

    [[noreturn]] void refuse_at(size_t read, std::string_view what) const {
        const std::string_view before = text_.substr(0, read);
        const size_t column = before.size() - (before.rfind('\n') + 1);
        refuse(std::string(what) + " at line " +
               std::to_string(std::ranges::count(before, '\n') + 1) + " column " +
               std::to_string(column));
    }

private:
    std::string_view token_of(std::string_view text) {
        token_.clear();
        json::append_string_token(token_, text);
        return work_.keep(token_);
    }

    bool add(Value value) {
        work_.hold(sizeof value);
        value.name = std::exchange(name_, {});
        if (open_.empty())
            parsed_.value = value;
        else
            open_.back().node->items.push_back(value);
        return true;
    }

    bool begin(std::string_view brackets) {
        if (open_.size() == kDepthMax) refuse(kTooDeep);
        const Value container = work_.container(brackets);
        add(container);
        open_.push_back(container);
        parsed_.depth = std::max(parsed_.depth, open_.size());
        return true;
    }

    Workspace& work_;
    const std::string_view text_;
    Parsed parsed_;
    std::vector<Value> open_;  // the containers that have not ended yet
    std::string_view name_;    // of the next value
    std::string token_;
};

}  // namespace

Parsed parse(Workspace& work, std::string_view text) {
    constexpr uint64_t kByteWork = 16;
    work.spend(text.size() * kByteWork);
    if (!json::is_utf8(text)) refuse(kNotText);
    TreeBuilder builder(work, text);
    // The library would skip a byte order mark, and would take a zero byte for the end.
    if (text.starts_with('\xEF')) builder.refuse_at(1, "expected value");
    if (const size_t zero = text.find('\0'); zero != text.npos)
        builder.refuse_at(zero + 1, "control character (\\u0000-\\u001F) found");
    nlohmann::json::sax_parse(text.data(), text.data() + text.size(), &builder);
    return builder.parsed();
}

}  // namespace asterias::rejson
