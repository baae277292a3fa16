// string.find, match, gmatch and gsub (Lua 5.1 Reference Manual, section 5.4.1). Those of Lua call
// no hook, so a short pattern could hold its thread for hours. These count their steps.
#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>

#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

constexpr size_t kNoMatch = std::string_view::npos;
constexpr int kPatternDepthMost = 200;
constexpr uint64_t kMatchStepWork = 8;

bool is_in_class(unsigned char byte, unsigned char name) {
    bool is_in = false;
    // clang-format off
    switch (std::tolower(name)) {
        case 'a': is_in = std::isalpha(byte); break;
        case 'c': is_in = std::iscntrl(byte); break;
        case 'd': is_in = std::isdigit(byte); break;
        case 'l': is_in = std::islower(byte); break;
        case 'p': is_in = std::ispunct(byte); break;
        case 's': is_in = std::isspace(byte); break;
        case 'u': is_in = std::isupper(byte); break;
        case 'w': is_in = std::isalnum(byte); break;
        case 'x': is_in = std::isxdigit(byte); break;
        case 'z': is_in = byte == 0; break;
        default: return name == byte;
    }
    // clang-format on
    return is_in != (std::isupper(name) != 0);
}

// `set` is without its brackets.
bool is_in_set(unsigned char byte, std::string_view set) {
    const bool is_negated = set.starts_with('^');
    const auto at = [set](size_t i) { return static_cast<unsigned char>(set[i]); };
    for (size_t i = is_negated; i < set.size(); ++i) {
        bool is_in = at(i) == byte;
        if (set[i] == '%' && i + 1 < set.size()) {
            is_in = is_in_class(byte, at(++i));
        } else if (i + 2 < set.size() && set[i + 1] == '-') {
            is_in = at(i) <= byte && byte <= at(i + 2);
            i += 2;
        }
        if (is_in) return !is_negated;
    }
    return is_negated;
}

// `item` is one byte, a class or a set.
bool item_takes(std::string_view item, char text) {
    const auto byte = static_cast<unsigned char>(text);
    if (item.size() == 1) return item[0] == '.' || item[0] == text;
    if (item[0] == '%') return is_in_class(byte, static_cast<unsigned char>(item[1]));
    return is_in_set(byte, item.substr(1, item.size() - 2));
}

class Matcher {
public:
    Matcher(lua_State* lua, std::string_view text) : lua_(lua), text_(text) {}

    // Where a match that begins at `at` ends, or kNoMatch.
    size_t match_at(size_t at, std::string_view pattern) {
        captures_ = 0;
        return match(at, pattern, 0);
    }

    // Without captures in the pattern, the whole match counts as the first.
    void push_capture(size_t number, std::string_view whole) const {
        if (number == 0 && captures_ == 0) return push_text(lua_, whole);
        if (number >= captures_) fail_with(lua_, "invalid capture index");
        const Capture& capture = capture_[number];
        if (capture.end == kOpen) fail_with(lua_, "unfinished capture");
        if (capture.end == kPosition)
            return lua_pushnumber(lua_, static_cast<double>(capture.begin + 1));
        push_text(lua_, text_.substr(capture.begin, capture.end - capture.begin));
    }

    int push_captures(std::optional<std::string_view> whole) const {
        const size_t count = whole ? std::max<size_t>(captures_, 1) : captures_;
        luaL_checkstack(lua_, static_cast<int>(count), "too many captures");
        for (size_t i = 0; i < count; ++i)
            push_capture(i, whole.value_or(""));
        return static_cast<int>(count);
    }

private:
    static constexpr size_t kOpen = SIZE_MAX, kPosition = SIZE_MAX - 1;
    struct Capture {
        size_t begin, end;
    };

    // Removes the first item from the pattern.
    std::string_view take_item(std::string_view& pattern) const {
        size_t size = pattern[0] == '%' ? 2 : 1;
        if (size > pattern.size()) fail_with(lua_, "malformed pattern (ends with '%')");
        if (pattern[0] == '[') {
            size += pattern.starts_with("[^");
            do {  // the first byte of a set may be ']'
                size += size < pattern.size() && pattern[size] == '%' ? 2 : 1;
                if (size >= pattern.size()) fail_with(lua_, "malformed pattern (missing ']')");
            } while (pattern[size] != ']');
            spend(lua_, ++size);
        }
        const std::string_view item = pattern.substr(0, size);
        pattern.remove_prefix(size);
        return item;
    }

    bool takes(std::string_view item, size_t at) const {
        spend(lua_, kMatchStepWork + item.size());
        return at < text_.size() && item_takes(item, text_[at]);
    }

    size_t match(size_t at, std::string_view pattern, int depth) {
        if (depth > kPatternDepthMost) fail_with(lua_, "pattern too complex");
        while (at != kNoMatch && !pattern.empty()) {
            spend(lua_, kMatchStepWork);
            if (pattern[0] == '(') return open_capture(at, pattern.substr(1), depth);
            if (pattern[0] == ')') return close_capture(at, pattern.substr(1), depth);
            if (pattern == "$") return at == text_.size() ? at : kNoMatch;
            if (take_special(at, pattern)) continue;
            const std::string_view item = take_item(pattern);
            if (!pattern.empty() && std::string_view("?*+-").contains(pattern[0]))
                return repeat(at, item, pattern, depth);
            at = takes(item, at) ? at + 1 : kNoMatch;
        }
        return at;
    }

    // `pattern` begins with the quantifier of the item.
    size_t repeat(size_t at, std::string_view item, std::string_view pattern, int depth) {
        const char how = pattern[0];
        pattern.remove_prefix(1);
        if (how == '-') {
            size_t end = match(at, pattern, depth + 1);
            while (end == kNoMatch && takes(item, at))
                end = match(++at, pattern, depth + 1);
            return end;
        }
        size_t count = 0;
        while ((how != '?' || count == 0) && takes(item, at + count))
            ++count;
        for (const size_t least = how == '+'; count >= least; --count) {
            const size_t end = match(at + count, pattern, depth + 1);
            if (end != kNoMatch || count == 0) return end;
        }
        return kNoMatch;
    }

    size_t open_capture(size_t at, std::string_view rest, int depth) {
        if (captures_ == capture_.size()) fail_with(lua_, "too many captures");
        const bool is_position = rest.starts_with(')');
        capture_[captures_++] = {at, is_position ? kPosition : kOpen};
        const size_t end = match(at, rest.substr(is_position), depth + 1);
        captures_ -= end == kNoMatch;
        return end;
    }

    size_t close_capture(size_t at, std::string_view rest, int depth) {
        size_t open = captures_;
        while (open > 0 && capture_[open - 1].end != kOpen)
            --open;
        if (open == 0) fail_with(lua_, "invalid pattern capture");
        capture_[open - 1].end = at;
        const size_t end = match(at, rest, depth + 1);
        if (end == kNoMatch) capture_[open - 1].end = kOpen;
        return end;
    }

    // %b, %f and %1, which take no quantifier. False if the pattern begins with none of them.
    bool take_special(size_t& at, std::string_view& pattern) const {
        if (pattern.size() < 2 || pattern[0] != '%') return false;
        if (pattern[1] == 'b') {
            if (pattern.size() < 4) fail_with(lua_, "unbalanced pattern");
            at = behind_balanced(at, pattern[2], pattern[3]);
            pattern.remove_prefix(4);
        } else if (pattern[1] == 'f') {
            pattern.remove_prefix(2);
            if (!pattern.starts_with('[')) fail_with(lua_, "missing '[' after '%f' in pattern");
            const std::string_view set = take_item(pattern);
            const char before = at > 0 ? text_[at - 1] : '\0';
            const char here = at < text_.size() ? text_[at] : '\0';
            if (item_takes(set, before) || !item_takes(set, here)) at = kNoMatch;
        } else if (pattern[1] >= '0' && pattern[1] <= '9') {
            at = behind_repeated(at, static_cast<size_t>(pattern[1] - '1'));
            pattern.remove_prefix(2);
        } else {
            return false;
        }
        return true;
    }

    size_t behind_balanced(size_t at, char open, char close) const {
        if (at >= text_.size() || text_[at] != open) return kNoMatch;
        for (size_t unclosed = 1; ++at < text_.size();) {
            spend(lua_, 2);
            if (text_[at] == close && --unclosed == 0) return at + 1;
            unclosed += text_[at] == open && open != close;
        }
        return kNoMatch;
    }

    size_t behind_repeated(size_t at, size_t number) const {
        if (number >= captures_ || capture_[number].end == kOpen)
            fail_with(lua_, "invalid capture index");
        const auto [begin, end] = capture_[number];
        if (end == kPosition) return kNoMatch;
        spend(lua_, end - begin);
        return text_.substr(at).starts_with(text_.substr(begin, end - begin)) ? at + end - begin
                                                                              : kNoMatch;
    }

    lua_State* const lua_;
    const std::string_view text_;
    std::array<Capture, LUA_MAXCAPTURES> capture_{};
    size_t captures_ = 0;
};

int push_bounds(lua_State* lua, size_t begin, size_t end) {
    lua_pushnumber(lua, static_cast<double>(begin + 1));
    lua_pushnumber(lua, static_cast<double>(end));
    return 2;
}

int push_nil(lua_State* lua) {
    lua_pushnil(lua);
    return 1;
}

int find_plain(lua_State* lua, std::string_view text, size_t from, std::string_view wanted) {
    const void* found =
        memmem(text.data() + from, text.size() - from, wanted.data(), wanted.size());
    const size_t at =
        found ? static_cast<size_t>(static_cast<const char*>(found) - text.data()) : text.size();
    spend(lua, at - from + wanted.size());
    return found ? push_bounds(lua, at, at + wanted.size()) : push_nil(lua);
}

int search(lua_State* lua, bool gives_bounds) {
    const std::string_view text = checked_text(lua, 1);
    std::string_view pattern = checked_text(lua, 2);
    const int64_t size = std::ssize(text), given = luaL_optinteger(lua, 3, 1);
    auto at =
        static_cast<size_t>(std::clamp<int64_t>(given < 0 ? size + given : given - 1, 0, size));
    if (gives_bounds &&
        (lua_toboolean(lua, 4) || pattern.find_first_of("^$*+?.([%-") == std::string_view::npos))
        return find_plain(lua, text, at, pattern);
    const bool is_anchored = pattern.starts_with('^');
    pattern.remove_prefix(is_anchored);
    Matcher matcher(lua, text);
    for (const size_t last = is_anchored ? at : text.size(); at <= last; ++at) {
        const size_t end = matcher.match_at(at, pattern);
        if (end == kNoMatch) continue;
        if (!gives_bounds) return matcher.push_captures(text.substr(at, end - at));
        push_bounds(lua, at, end);
        return 2 + matcher.push_captures(std::nullopt);
    }
    return push_nil(lua);
}

// The upvalues are the text, the pattern, and where to go on.
int next_match(lua_State* lua) {
    const std::string_view text = text_at(lua, lua_upvalueindex(1));
    const std::string_view pattern = text_at(lua, lua_upvalueindex(2));
    Matcher matcher(lua, text);
    for (auto at = static_cast<size_t>(lua_tonumber(lua, lua_upvalueindex(3))); at <= text.size();
         ++at) {
        const size_t end = matcher.match_at(at, pattern);
        if (end == kNoMatch) continue;
        lua_pushnumber(lua, static_cast<double>(std::max(end, at + 1)));
        lua_replace(lua, lua_upvalueindex(3));
        return matcher.push_captures(text.substr(at, end - at));
    }
    return 0;
}

int each_match(lua_State* lua) {
    checked_text(lua, 1);
    checked_text(lua, 2);
    lua_settop(lua, 2);
    lua_pushnumber(lua, 0);
    lua_pushcclosure(lua, next_match, 3);
    return 1;
}

constexpr int kReplacementAt = 3;

void add_template(lua_State* lua, const Matcher& matcher, std::string_view whole, Text& out) {
    std::string_view rest = text_at(lua, kReplacementAt);
    for (size_t at = rest.find('%'); at != std::string_view::npos; at = rest.find('%')) {
        out.add(rest.substr(0, at));
        const char name = at + 1 < rest.size() ? rest[at + 1] : '\0';
        rest.remove_prefix(std::min(at + 2, rest.size()));
        if (name == '0') {
            out.add(whole);
        } else if (name >= '1' && name <= '9') {
            matcher.push_capture(static_cast<size_t>(name - '1'), whole);
            out.add(text_at(lua, -1));
            lua_pop(lua, 1);
        } else {
            out.add(name);
        }
    }
    out.add(rest);
}

void add_replacement(lua_State* lua, const Matcher& matcher, std::string_view whole, Text& out) {
    if (lua_isstring(lua, kReplacementAt)) return add_template(lua, matcher, whole, out);
    spend_on_callback(lua);
    if (lua_istable(lua, kReplacementAt)) {
        matcher.push_capture(0, whole);
        lua_gettable(lua, kReplacementAt);
    } else {
        lua_pushvalue(lua, kReplacementAt);
        lua_call(lua, matcher.push_captures(whole), 1);
    }
    if (lua_toboolean(lua, -1) && !lua_isstring(lua, -1))
        fail_with(lua, std::string("invalid replacement value (a ") + luaL_typename(lua, -1) + ")");
    out.add(lua_toboolean(lua, -1) ? text_at(lua, -1) : whole);
    lua_pop(lua, 1);
}

int substitute(lua_State* lua) {
    const std::string_view text = checked_text(lua, 1);
    std::string_view pattern = checked_text(lua, 2);
    luaL_argcheck(lua,
                  lua_isstring(lua, kReplacementAt) || lua_istable(lua, kReplacementAt) ||
                      lua_isfunction(lua, kReplacementAt),
                  kReplacementAt, "string/function/table expected");
    const int64_t most = luaL_optinteger(lua, 4, std::ssize(text) + 1);
    const bool is_anchored = pattern.starts_with('^');
    pattern.remove_prefix(is_anchored);
    Matcher matcher(lua, text);
    Text out(lua);
    size_t copied = 0;
    int64_t count = 0;
    for (size_t at = 0; count < most && at <= (is_anchored ? 0 : text.size()); ++at) {
        const size_t end = matcher.match_at(at, pattern);
        if (end == kNoMatch) continue;
        ++count;
        out.add(text.substr(copied, at - copied));
        add_replacement(lua, matcher, text.substr(at, end - at), out);
        copied = end;
        if (end > at) at = end - 1;
    }
    out.add(text.substr(copied));
    out.push();
    lua_pushnumber(lua, static_cast<double>(count));
    return 2;
}

}  // namespace

void set_pattern_functions(lua_State* lua) {
    set_functions(lua, {{"find", [](lua_State* state) { return search(state, true); }},
                        {"match", [](lua_State* state) { return search(state, false); }},
                        {"gmatch", each_match},
                        {"gfind", each_match},
                        {"gsub", substitute}});
}

}  // namespace asterias::lua
