#include "app/config/toml_document.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <vector>

#include "app/config/toml_internal.h"
#include "wire/json/json.h"

namespace asterias::config {
namespace {

// Each pointer repeats the names above it, so long names could make their sum very large.
constexpr size_t kPointerBytesMax = 1024;
constexpr std::string_view kTooDeep = "values are nested more than 24 deep (toml-depth-max)";

// The position behind the string that begins at `at`.
size_t behind_string(std::string_view text, size_t at) {
    const char quote = text[at];
    const std::string fence(text.substr(at, 3) == std::string(3, quote) ? 3 : 1, quote);
    for (at += fence.size(); at < text.size(); ++at) {
        if (text.substr(at).starts_with(fence))
            return fence.size() == 1 ? at + 1 : text.find_first_not_of(quote, at);
        at += quote == '"' && text[at] == '\\';
    }
    return text.npos;
}

// toml++ bounds nested brackets but not the parts of a dotted key, and it walks tables recursively.
// Returns the line of the first key with too many parts, or 0.
uint32_t line_of_deep_key(std::string_view text) {
    for (size_t at = 0, dots = 0; at < text.size();) {
        const char c = text[at];
        if (std::string_view("=,\n[]{}").contains(c)) dots = 0;
        if (c == '.' && ++dots >= kTomlDepthMax)
            return static_cast<uint32_t>(1 + std::ranges::count(text.substr(0, at), '\n'));
        at = c == '"' || c == '\'' ? behind_string(text, at)
             : c == '#'            ? text.find('\n', at)
                                   : at + 1;
    }
    return 0;
}

std::unexpected<Error> refuse_line(std::string_view file, uint32_t line, std::string_view what) {
    return fail(Errc::InvalidArgument,
                std::string(file) + ":" + std::to_string(line) + ": " + std::string(what));
}

class Converter {
public:
    explicit Converter(TomlDocument& document) : document_(document), out_(document.json) {}

    Result<> add(const toml::node& node, const std::string& pointer, uint32_t line, size_t depth) {
        if (depth > kTomlDepthMax) return refuse_line(document_.file_name, line, kTooDeep);
        if (pointer.size() > kPointerBytesMax)
            return refuse_line(document_.file_name, line,
                               "this key and those of its tables are longer than 1024 bytes");
        document_.lines[pointer] = line;
        if (const auto* table = node.as_table()) return add_table(*table, pointer, depth);
        const auto* array = node.as_array();
        if (!array) return add_scalar(node, line);
        out_ += '[';
        for (size_t i = 0; i < array->size(); ++i) {
            if (i > 0) out_ += ',';
            const toml::node& item = (*array)[i];
            TRY(add(item, pointer + "/" + std::to_string(i), item.source().begin.line, depth + 1));
        }
        out_ += ']';
        return {};
    }

private:
    Result<> add_table(const toml::table& table, const std::string& pointer, size_t depth) {
        std::vector<std::pair<const toml::key*, const toml::node*>> members;
        for (const auto& [key, value] : table)
            members.emplace_back(&key, &value);
        std::ranges::sort(members, {}, [](const auto& member) {
            const auto begin = member.first->source().begin;
            return std::pair(begin.line, begin.column);
        });
        out_ += '{';
        for (const auto& [key, value] : members) {
            if (key != members.front().first) out_ += ',';
            out_ += json::quoted(key->str()) + ':';
            TRY(add(*value, pointer + pointer_step(key->str()), key->source().begin.line,
                    depth + 1));
        }
        out_ += '}';
        return {};
    }

    Result<> add_scalar(const toml::node& node, uint32_t line) {
        const auto* decimal = node.as_floating_point();
        if (const auto* text = node.as_string()) {
            out_ += json::quoted(text->get());
        } else if (const auto* number = node.as_integer()) {
            out_ += std::to_string(number->get());
        } else if (const auto* flag = node.as_boolean()) {
            out_ += flag->get() ? "true" : "false";
        } else if (decimal && std::isfinite(decimal->get())) {
            char digits[32];
            out_.append(digits, std::to_chars(digits, std::end(digits), decimal->get()).ptr);
        } else {
            return refuse_line(document_.file_name, line,
                               "a date, a time, inf or nan cannot be used here; put it in quotes");
        }
        return {};
    }

    TomlDocument& document_;
    std::string& out_;
};

}  // namespace

std::string TomlDocument::explain(const json::Mistake& mistake) const {
    std::string pointer = mistake.pointer;
    while (!pointer.empty() && !lines.contains(pointer))
        pointer.resize(pointer.contains('/') ? pointer.rfind('/') : 0);
    const uint32_t line = pointer.empty() ? 1 : lines.at(pointer);
    return refuse_line(file_name, line, mistake.what).error().context;
}

Result<TomlDocument> read_toml(std::string_view text, std::string_view file_name) {
    if (text.size() > kTomlBytesMax)
        return fail(Errc::InvalidArgument,
                    std::string(file_name) + " is larger than 4 MiB (toml-bytes-max)");
    if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff"))
        return refuse_line(file_name, 1, "the file is UTF-16; save it as UTF-8");
    if (const uint32_t line = line_of_deep_key(text)) return refuse_line(file_name, line, kTooDeep);
    const auto parsed = toml::parse(text);
    if (!parsed)
        return refuse_line(file_name, parsed.error().source().begin.line,
                           "this is not TOML: " + std::string(parsed.error().description()));
    TomlDocument document{"", std::string(file_name), {}};
    TRY(Converter(document).add(parsed.table(), "", 1, 0));
    return document;
}

std::string pointer_step(std::string_view name) {
    std::string step = "/";
    for (const char c : name)
        step += c == '~' ? "~0" : c == '/' ? "~1" : std::string(1, c);
    return step;
}

std::string toml_key(std::string_view name) {
    constexpr std::string_view kBare =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
    return !name.empty() && name.find_first_not_of(kBare) == name.npos ? std::string(name)
                                                                       : json::quoted(name);
}

std::string toml_value(const json::Value& value) {
    using enum json::Value::Kind;
    if (value.kind == String) return json::quoted(value.text.view());
    if (value.kind != Array && value.kind != Object) return value.text.str();
    const bool has_names = value.kind == Object;
    std::string items;
    for (size_t i = has_names; i < value.items.size(); i += 1 + has_names) {
        if (value.items[i].kind == Null) continue;
        if (!items.empty()) items += ", ";
        if (has_names) items += toml_key(value.items[i - 1].text.view()) + " = ";
        items += toml_value(value.items[i]);
    }
    return !has_names ? "[" + items + "]" : items.empty() ? "{}" : "{ " + items + " }";
}

}  // namespace asterias::config
