// The library `cjson`: JSON (RFC 8259) with the interface of Lua CJSON 2.1. Values get the same
// text as in Redis: numbers have 14 digits, and an empty table is an object.
#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdlib>

#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

constexpr int kJsonDepthMost = 1000;
constexpr uint64_t kJsonValueWork = 64;
constexpr std::string_view kEscaped = "\"\\/\b\f\n\r\t", kEscapes = "\"\\/bfnrt";

// The functions of a table from cjson.new() have their own settings as an upvalue.
JsonSettings& json_settings(lua_State* lua) {
    auto* own = static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1)));
    return own ? *own : machine_of(lua).settings.json;
}

class JsonEncoder {
public:
    explicit JsonEncoder(lua_State* lua) : lua_(lua), settings_(json_settings(lua)), out_(lua) {}

    // The value on top of the stack.
    void encode(int depth) {
        spend(lua_, kJsonValueWork);
        const int type = lua_type(lua_, -1);
        if (type == LUA_TSTRING) return add_string(text_at(lua_, -1));
        if (type == LUA_TNUMBER) return add_number(lua_tonumber(lua_, -1));
        if (type == LUA_TBOOLEAN) return out_.add(lua_toboolean(lua_, -1) ? "true" : "false");
        if (type == LUA_TNIL || type == LUA_TLIGHTUSERDATA) return out_.add("null");
        if (type != LUA_TTABLE) refuse(type, "type not supported");
        if (++depth > settings_.encode_depth || !lua_checkstack(lua_, 4))
            fail_with(lua_, "Cannot serialise, excessive nesting (" + std::to_string(depth) + ")");
        if (is_marked_as_array()) return add_array(static_cast<int>(lua_objlen(lua_, -1)), depth);
        const int length = array_length();
        length > 0 ? add_array(length, depth) : add_object(depth);
    }
    void push() const { out_.push(); }

private:
    [[noreturn]] void refuse(int type, const char* why) const {
        fail_with(lua_, std::string("Cannot serialise ") + lua_typename(lua_, type) + ": " + why);
    }

    void add_string(std::string_view text) {
        const auto is_escaped = [](unsigned char c) {
            return c < ' ' || c == '"' || c == '\\' || c == '/' || c == 0x7f;
        };
        out_.add('"');
        while (!text.empty()) {
            const auto plain =
                static_cast<size_t>(std::ranges::find_if(text, is_escaped) - text.begin());
            out_.add(text.substr(0, plain));
            if (plain == text.size()) break;
            const char byte = text[plain];
            const size_t known = kEscaped.find(byte);
            out_.add(known == std::string_view::npos
                         ? std::string("\\u00") + "01234567"[byte >> 4] +
                               "0123456789abcdef"[byte & 15]
                         : std::string{'\\', kEscapes[known]});
            text.remove_prefix(plain + 1);
        }
        out_.add('"');
    }

    void add_number(double number) {
        if (!std::isfinite(number) && settings_.encodes_invalid == 0)
            refuse(LUA_TNUMBER, "must not be NaN or Inf");
        if (!std::isfinite(number) && settings_.encodes_invalid == 2) return out_.add("null");
        if (std::isnan(number)) return out_.add("nan");
        char text[32];
        const auto format = std::chars_format::general;
        out_.add(
            {text, std::to_chars(text, std::end(text), number, format, settings_.precision).ptr});
    }

    bool is_marked_as_array() const {
        if (!lua_getmetatable(lua_, -1)) return false;
        push_field(lua_, lua_gettop(lua_), kArrayMark);
        lua_rawgeti(lua_, LUA_REGISTRYINDEX, machine_of(lua_).array_mark);
        const bool is_marked = lua_toboolean(lua_, -2) || lua_rawequal(lua_, -1, -3);
        lua_pop(lua_, 3);
        return is_marked;
    }

    // 0 if the table is an object.
    int array_length() const {
        double highest = 0, count = 0;
        for (lua_pushnil(lua_); lua_next(lua_, -2); lua_pop(lua_, 1), ++count) {
            spend(lua_, kJsonValueWork / 4);
            const double key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
            if (key < 1 || key != std::floor(key)) {
                lua_pop(lua_, 2);
                return 0;
            }
            highest = std::max(highest, key);
        }
        const bool is_sparse = settings_.sparse_ratio > 0 && highest > settings_.sparse_safe &&
                               highest > count * settings_.sparse_ratio;
        if (!is_sparse && highest < INT32_MAX) return static_cast<int>(highest);
        if (!settings_.sparse_converts) refuse(LUA_TTABLE, "excessively sparse array");
        return 0;
    }

    void add_array(int length, int depth) {
        out_.add('[');
        for (int i = 1; i <= length; ++i, lua_pop(lua_, 1)) {
            if (i > 1) out_.add(',');
            lua_rawgeti(lua_, -1, i);
            encode(depth);
        }
        out_.add(']');
    }

    void add_object(int depth) {
        out_.add('{');
        bool is_first = true;
        for (lua_pushnil(lua_); lua_next(lua_, -2); lua_pop(lua_, 1)) {
            if (!std::exchange(is_first, false)) out_.add(',');
            const int type = lua_type(lua_, -2);
            if (type == LUA_TSTRING) {
                add_string(text_at(lua_, -2));
            } else if (type == LUA_TNUMBER) {
                out_.add('"');
                add_number(lua_tonumber(lua_, -2));
                out_.add('"');
            } else {
                refuse(type, "table key must be a number or string");
            }
            out_.add(':');
            encode(depth);
        }
        out_.add('}');
    }

    lua_State* const lua_;
    const JsonSettings& settings_;
    Text out_;
};

class JsonDecoder {
public:
    // Requires: a zero byte follows the text, as it does in Lua.
    JsonDecoder(lua_State* lua, std::string_view text)
        : lua_(lua), settings_(json_settings(lua)), text_(text) {}

    void push_document() {
        spend(lua_, text_.size());
        push_value(0);
        skip_blanks();
        if (at_ < text_.size()) expected("the end");
    }

private:
    [[noreturn]] void expected(const char* what, const char* found = nullptr) const {
        if (!found) found = at_ >= text_.size() ? "T_END" : "invalid token";
        fail_with(lua_, std::string("Expected ") + what + " but found " + found + " at character " +
                            std::to_string(at_ + 1));
    }

    void skip_blanks() { at_ = std::min(text_.find_first_not_of(" \t\r\n", at_), text_.size()); }
    bool take(std::string_view word) {
        skip_blanks();
        if (!text_.substr(at_).starts_with(word)) return false;
        at_ += word.size();
        return true;
    }

    void push_value(int depth) {
        spend(lua_, kJsonValueWork);
        if (take("\"")) return push_string();
        if (take("{")) return push_object(depth + 1);
        if (take("[")) return push_array(depth + 1);
        if (take("true")) return lua_pushboolean(lua_, true);
        if (take("false")) return lua_pushboolean(lua_, false);
        if (take("null")) return lua_pushlightuserdata(lua_, nullptr);
        push_number();
    }

    void open_table(int depth) const {
        if (depth > settings_.decode_depth || !lua_checkstack(lua_, 4))
            fail_with(lua_, "Found too many nested data structures (" + std::to_string(depth) +
                                ") at character " + std::to_string(at_));
        lua_newtable(lua_);
    }

    void push_array(int depth) {
        open_table(depth);
        if (settings_.marks_arrays) {
            lua_rawgeti(lua_, LUA_REGISTRYINDEX, machine_of(lua_).array_mark);
            lua_setmetatable(lua_, -2);
        }
        if (take("]")) return;
        int count = 0;
        do {
            push_value(depth);
            lua_rawseti(lua_, -2, ++count);
        } while (take(","));
        if (!take("]")) expected("comma or array end");
    }

    void push_object(int depth) {
        open_table(depth);
        if (take("}")) return;
        do {
            if (!take("\"")) expected("object key string");
            push_string();
            if (!take(":")) expected("colon");
            push_value(depth);
            lua_rawset(lua_, -3);
        } while (take(","));
        if (!take("}")) expected("comma or object end");
    }

    // Beyond JSON, strtod takes "inf", "nan", hexadecimal digits, a plus sign and leading zeros.
    void push_number() {
        const char* begin = text_.data() + at_;
        char* end = nullptr;
        const double number = std::strtod(begin, &end);
        if (end == begin || *begin == '.' || *begin < '+') expected("value");
        const std::string_view digits(begin + (*begin == '-'), end);
        const auto is_digit = [digits](size_t i) {
            return i < digits.size() && digits[i] >= '0' && digits[i] <= '9';
        };
        const bool is_json = is_digit(0) && !(digits[0] == '0' && is_digit(1)) &&
                             digits.find_first_of("xX") == std::string_view::npos;
        if (!is_json && !settings_.decodes_invalid) expected("value", "invalid number");
        at_ += static_cast<size_t>(end - begin);
        lua_pushnumber(lua_, number);
    }

    // Behind its opening quote.
    void push_string() {
        Text decoded(lua_);
        for (;;) {
            const size_t begin = at_;
            while (at_ < text_.size() && text_[at_] != '"' && text_[at_] != '\\' && text_[at_] != 0)
                ++at_;
            if (at_ == text_.size() || text_[at_] == 0)
                expected("value", "unexpected end of string");
            const std::string_view plain = text_.substr(begin, at_ - begin);
            const bool ends = text_[at_++] == '"';
            if (ends && decoded.size() == 0) return push_text(lua_, plain);
            decoded.add(plain);
            if (ends) return decoded.push();
            take_escape(decoded);
        }
    }

    // Behind its backslash.
    void take_escape(Text& decoded) {
        const char name = at_ < text_.size() ? text_[at_++] : '\0';
        if (const size_t known = kEscapes.find(name); known != std::string_view::npos)
            return decoded.add(kEscaped[known]);
        if (name != 'u') expected("value", "invalid escape code");
        uint32_t point = take_code_unit();
        if (point >> 11 == 0xd800 >> 11) {  // a pair of surrogates
            if (point >= 0xdc00 || text_.substr(at_, 2) != "\\u") refuse_code_unit();
            at_ += 2;
            const uint32_t low = take_code_unit();
            if (low >> 10 != 0xdc00 >> 10) refuse_code_unit();
            point = 0x10000 + ((point & 0x3ff) << 10 | (low & 0x3ff));
        }
        if (point < 0x80) return decoded.add(static_cast<char>(point));
        int more = 1 + (point >= 0x800) + (point >= 0x10000);
        decoded.add(static_cast<char>(0xff80U >> more | point >> 6 * more));
        while (more-- > 0)
            decoded.add(static_cast<char>(0x80 | (point >> 6 * more & 0x3f)));
    }

    [[noreturn]] void refuse_code_unit() const { expected("value", "invalid unicode escape code"); }
    uint32_t take_code_unit() {
        const std::string_view digits = text_.substr(at_, 4);
        uint32_t unit = 0;
        if (std::from_chars(digits.begin(), digits.end(), unit, 16).ptr - digits.begin() != 4)
            refuse_code_unit();
        at_ += 4;
        return unit;
    }

    lua_State* const lua_;
    const JsonSettings& settings_;
    const std::string_view text_;
    size_t at_ = 0;
};

int encode_json(lua_State* lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    JsonEncoder encoder(lua);
    encoder.encode(0);
    encoder.push();
    return 1;
}

int decode_json(lua_State* lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    JsonDecoder(lua, checked_text(lua, 1)).push_document();
    return 1;
}

// Each of these two changes a setting if the argument is given, and puts its value in that place.
void exchange_number(lua_State* lua, int index, int& setting, int least, int most) {
    if (!lua_isnil(lua, index)) {
        const lua_Integer wanted = luaL_checkinteger(lua, index);
        luaL_argcheck(lua, wanted >= least && wanted <= most, index, "integer out of range");
        setting = static_cast<int>(wanted);
    }
    lua_pushinteger(lua, setting);
    lua_replace(lua, index);
}

void exchange_switch(lua_State* lua, int index, int& setting) {
    constexpr const char* kWords[] = {"off", "on", "null", nullptr};
    if (lua_isboolean(lua, index))
        setting = lua_toboolean(lua, index);
    else if (!lua_isnil(lua, index))
        setting = luaL_checkoption(lua, index, nullptr, kWords);
    setting < 2 ? lua_pushboolean(lua, setting) : lua_pushstring(lua, kWords[setting]);
    lua_replace(lua, index);
}

template <int JsonSettings::* kSetting, int kMost = 0>
int set_json(lua_State* lua) {
    lua_settop(lua, 1);
    int& setting = json_settings(lua).*kSetting;
    kMost ? exchange_number(lua, 1, setting, 1, kMost) : exchange_switch(lua, 1, setting);
    return 1;
}

int set_sparse_arrays(lua_State* lua) {
    lua_settop(lua, 3);
    JsonSettings& settings = json_settings(lua);
    exchange_switch(lua, 1, settings.sparse_converts);
    exchange_number(lua, 2, settings.sparse_ratio, 0, INT32_MAX);
    exchange_number(lua, 3, settings.sparse_safe, 0, INT32_MAX);
    return 3;
}

int new_cjson(lua_State* lua) {
    lua_settop(lua, 0);
    new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings;
    push_cjson(lua);
    for (lua_pushnil(lua); lua_next(lua, 2); lua_pop(lua, 1)) {
        if (!lua_iscfunction(lua, -1)) continue;
        lua_pushvalue(lua, -2);
        lua_pushvalue(lua, 1);
        lua_pushcclosure(lua, lua_tocfunction(lua, -3), 1);
        lua_rawset(lua, 2);
    }
    return 1;
}

}  // namespace

void push_cjson(lua_State* lua) {
    lua_newtable(lua);
    set_functions(lua, {{"encode", encode_json},
                        {"decode", decode_json},
                        {"new", new_cjson},
                        {"encode_max_depth", set_json<&JsonSettings::encode_depth, kJsonDepthMost>},
                        {"decode_max_depth", set_json<&JsonSettings::decode_depth, kJsonDepthMost>},
                        {"encode_number_precision", set_json<&JsonSettings::precision, 14>},
                        {"encode_invalid_numbers", set_json<&JsonSettings::encodes_invalid>},
                        {"decode_invalid_numbers", set_json<&JsonSettings::decodes_invalid>},
                        {"encode_keep_buffer", set_json<&JsonSettings::keeps_buffer>},
                        {"decode_array_with_array_mt", set_json<&JsonSettings::marks_arrays>},
                        {"encode_sparse_array", set_sparse_arrays}});
    lua_pushlightuserdata(lua, nullptr);
    lua_setfield(lua, -2, "null");
}

}  // namespace asterias::lua
