#include "wire/json/form.h"

#include <algorithm>
#include <charconv>

#include "base/ascii.h"
#include "base/text.h"

namespace asterias::json {
namespace {

constexpr size_t kShownBytes = 64;
constexpr int64_t kMsMost = int64_t{100} * 365 * 24 * 3600 * 1000;

struct TimeUnit {
    std::string_view names;  // each name is followed by a space
    int64_t ms;
};
constexpr TimeUnit kTimeUnits[] = {{"d day days ", 86'400'000},
                                   {"h hr hour hours ", 3'600'000},
                                   {"min m mins minute minutes ", 60'000},
                                   {"s sec secs second seconds ", 1000},
                                   {"ms ", 1}};

char folded(char c) { return c == '_' ? '-' : lower_letter(c); }

bool is_same_word(std::string_view a, std::string_view b) {
    return std::ranges::equal(a, b, {}, folded, folded);
}

int64_t ms_of_unit(std::string_view word) {
    for (const TimeUnit& unit : kTimeUnits)
        for (std::string_view rest = unit.names; !rest.empty();) {
            const size_t end = rest.find(' ');
            if (is_same_word(rest.substr(0, end), word)) return unit.ms;
            rest.remove_prefix(end + 1);
        }
    return 0;
}

}  // namespace

std::optional<Duration> duration_of(std::string_view text) {
    const auto skip_blanks = [&text] {
        text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
    };
    if (text == "0") return Duration();
    std::optional<double> ms;
    for (skip_blanks(); !text.empty(); skip_blanks()) {
        double count = 0;
        const auto [end, error] =
            std::from_chars(text.begin(), text.end(), count, std::chars_format::fixed);
        if (error != std::errc() || !(count >= 0)) return std::nullopt;
        text.remove_prefix(static_cast<size_t>(end - text.begin()));
        skip_blanks();
        const std::string_view word = text.substr(0, text.find_first_of(" .0123456789"));
        const int64_t unit = ms_of_unit(word);
        text.remove_prefix(word.size());
        ms = ms.value_or(0) + count * static_cast<double>(unit);
        if (unit == 0 || *ms > kMsMost) return std::nullopt;
    }
    if (!ms) return std::nullopt;
    return microseconds(static_cast<int64_t>(*ms * 1000));
}

std::string text_of(Duration time) {
    const int64_t ms = time / milliseconds(1);
    for (const TimeUnit& unit : kTimeUnits)
        if (ms != 0 && ms % unit.ms == 0)
            return std::to_string(ms / unit.ms).append(unit.names.substr(0, unit.names.find(' ')));
    return "0";
}

Form::Form(const Value& object, std::optional<Mistake>& first, std::string pointer)
    : object_(&object), first_(&first), pointer_(std::move(pointer)) {
    static const Value kEmpty{Value::Kind::Object, {}, {}};
    if (object.kind == Value::Kind::Object) return;
    object_ = &kEmpty;
    if (!first) first = {pointer_, "a table of names and values is expected here"};
}

const Value* Form::name_of(std::string_view name) const {
    for (size_t i = 0; i < object_->items.size(); i += 2)
        if (is_same_word(object_->items[i].text.view(), name)) return &object_->items[i];
    return nullptr;
}

const Value* Form::member(std::string_view name) {
    if (std::ranges::find(known_, name) == known_.end()) known_.push_back(name);
    const Value* found = name_of(name);
    return found && found[1].kind != Value::Kind::Null ? found + 1 : nullptr;
}

std::string Form::pointer_of(std::string_view name) const {
    const Value* found = name_of(name);
    if (!found) return pointer_;
    std::string pointer = pointer_ + "/";
    for (const char c : found->text.view())
        pointer += c == '~' ? "~0" : c == '/' ? "~1" : std::string(1, c);
    return pointer;
}

void Form::refuse(std::string_view name, std::string_view what) {
    if (*first_) return;
    *first_ = {pointer_of(name),
               without_controls(name.substr(0, kShownBytes)).append(" ").append(what)};
}

void Form::require(std::string_view name) {
    if (!has(name)) refuse(name, "is missing");
}

void Form::text(std::string_view name, std::string& to, size_t bytes_max) {
    const Value* value = member(name);
    if (!value) return;
    if (value->kind != Value::Kind::String) return refuse(name, "takes a text in quotes");
    if (value->text.size() > bytes_max)
        return refuse(name, "takes at most " + std::to_string(bytes_max) + " bytes");
    to = value->text.view();
}

void Form::flag(std::string_view name, bool& to) {
    const Value* value = member(name);
    if (!value) return;
    to = is_same_word(value->text.view(), "true");
    if (!to && !is_same_word(value->text.view(), "false")) refuse(name, "takes true or false");
}

void Form::duration(std::string_view name, Duration& to, Duration least, Duration most) {
    const Value* value = member(name);
    if (!value) return;
    const auto time = duration_of(value->text.view());
    if (!time || *time < least || *time > most)
        return refuse(name, "takes a time with its unit, such as \"10s\", from " + text_of(least) +
                                " to " + text_of(most));
    to = *time;
}

std::optional<uint64_t> Form::whole_number(std::string_view name, uint64_t least, uint64_t most) {
    const Value* value = member(name);
    if (!value) return std::nullopt;
    const auto number = to_number(value->text.view());
    if (number && *number >= least && *number <= most) return number;
    refuse(name,
           "takes a whole number from " + std::to_string(least) + " to " + std::to_string(most));
    return std::nullopt;
}

std::optional<size_t> Form::position(std::string_view name,
                                     std::initializer_list<std::string_view> words) {
    const Value* value = member(name);
    if (!value) return std::nullopt;
    for (const std::string_view& word : words)
        if (is_same_word(word, value->text.view())) return &word - words.begin();
    refuse(name, "takes one of " + join_text(words, ", "));
    return std::nullopt;
}

std::span<const Value> Form::items(std::string_view name, size_t items_max) {
    const Value* value = member(name);
    if (!value) return {};
    if (value->kind != Value::Kind::Array) return {value, 1};
    if (value->items.size() <= items_max) return value->items;
    refuse(name, "takes at most " + std::to_string(items_max) + " items");
    return {};
}

std::vector<std::string> Form::texts(std::string_view name, size_t items_max) {
    std::vector<std::string> all;
    for (const Value& item : items(name, items_max)) {
        if (item.kind != Value::Kind::String) refuse(name, "takes a list of texts in quotes");
        all.push_back(item.text.str());
    }
    return all;
}

std::vector<Form> Form::tables(std::string_view name, size_t items_max) {
    std::vector<Form> all;
    for (const Value& item : items(name, items_max)) {
        if (item.kind != Value::Kind::Object) refuse(name, "takes a list of tables");
        const bool is_listed = &item != member(name);
        all.emplace_back(item, *first_,
                         pointer_of(name) + (is_listed ? "/" + std::to_string(all.size()) : ""));
    }
    return all;
}

std::optional<Form> Form::table(std::string_view name) {
    const Value* value = member(name);
    if (!value) return std::nullopt;
    if (value->kind != Value::Kind::Object) refuse(name, "takes a table of names and values");
    return Form(*value, *first_, pointer_of(name));
}

void Form::finish() {
    for (size_t i = 0; i < object_->items.size(); i += 2) {
        const std::string_view name = object_->items[i].text.view();
        if (std::ranges::none_of(known_, [&](auto known) { return is_same_word(known, name); })) {
            // This name may be a misspelling of a missing field, so replace that earlier error.
            if (*first_ && (*first_)->pointer == pointer_) first_->reset();
            return refuse(name, known_.empty()
                                    ? "is not known here"
                                    : "is not known here; there are " + join_text(known_, ", "));
        }
        if (name_of(name) != &object_->items[i]) return refuse(name, "is given twice");
    }
}

}  // namespace asterias::json
