// The library `struct`: values as the bytes of a C structure, with the formats of Redis.
#include <algorithm>
#include <bit>
#include <cctype>

#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

constexpr size_t kIntegerBytesMost = 32, kNativeAlignment = 8;

struct Field {
    char kind;
    size_t bytes;  // 0 if the value decides
    bool is_integer() const { return !std::string_view("xcsfd").contains(kind); }
};

// The format in the first argument, one field at a time.
class Format {
public:
    explicit Format(lua_State* lua) : lua_(lua), rest_(checked_text(lua, 1)) {}

    std::optional<Field> next() {
        while (!rest_.empty()) {
            spend(lua_, 16);
            const char kind = rest_[0];
            rest_.remove_prefix(1);
            if (kind == '<' || kind == '>' || kind == '=')
                big_endian = kind == '>';
            else if (kind == '!')
                take_alignment();
            else if (kind != ' ')
                return Field{kind, take_size(kind)};
        }
        return std::nullopt;
    }

    // The bytes that have to stand before a field at this offset.
    size_t padding(const Field& field, size_t offset) const {
        if (field.bytes == 0 || field.kind == 'c') return 0;
        const size_t unit = std::min(field.bytes, alignment_);
        return (unit - (offset & (unit - 1))) & (unit - 1);
    }

    bool big_endian = false;

private:
    size_t take_number(size_t otherwise) {
        const auto has_digit = [this] {
            return !rest_.empty() && rest_[0] >= '0' && rest_[0] <= '9';
        };
        if (!has_digit()) return otherwise;
        size_t number = 0;
        for (; has_digit(); rest_.remove_prefix(1)) {
            number = 10 * number + static_cast<size_t>(rest_[0] - '0');
            if (number > INT32_MAX) fail_with(lua_, "integral size overflow");
        }
        return number;
    }

    void take_alignment() {
        alignment_ = take_number(kNativeAlignment);
        if (!std::has_single_bit(alignment_))
            fail_with(lua_, "alignment " + std::to_string(alignment_) + " is not a power of 2");
    }

    size_t take_size(char kind) {
        const auto is_one_of = [kind](std::string_view kinds) { return kinds.contains(kind); };
        if (is_one_of("bBx")) return 1;
        if (is_one_of("hH")) return 2;
        if (is_one_of("lLTd")) return 8;
        if (kind == 'f') return 4;
        if (kind == 's') return 0;
        if (kind == 'c') return take_number(1);
        if (!is_one_of("iI")) fail_with(lua_, std::string("invalid format option '") + kind + "'");
        const size_t bytes = take_number(4);
        if (bytes == 0 || bytes > kIntegerBytesMost)
            fail_with(lua_, "integral size " + std::to_string(bytes) + " is not from 1 to 32");
        return bytes;
    }

    lua_State* const lua_;
    std::string_view rest_;
    size_t alignment_ = 1;
};

void pack_integer(Text& out, double number, size_t bytes, bool big_endian) {
    const bool is_unsigned = number >= 0x1p63 && number < 0x1p64;
    const auto bits =
        is_unsigned ? static_cast<uint64_t>(number) : static_cast<uint64_t>(truncated(number));
    const size_t low = std::min<size_t>(bytes, 8);
    if (big_endian) out.add('\0', bytes - low);
    out.add_number(bits, low, big_endian);
    if (!big_endian) out.add('\0', bytes - low);
}

int pack_struct(lua_State* lua) {
    spend_on_arguments(lua);
    Format format(lua);
    Text out(lua);
    int at = 1;
    while (const auto field = format.next()) {
        out.add('\0', format.padding(*field, out.size()) + (field->kind == 'x'));
        if (field->kind == 'x') continue;
        ++at;
        if (field->kind == 'c' || field->kind == 's') {
            const std::string_view text = checked_text(lua, at);
            luaL_argcheck(lua, text.size() >= field->bytes, at, "string too short");
            out.add(field->bytes ? text.substr(0, field->bytes) : text);
            out.add('\0', field->kind == 's');
            continue;
        }
        const double number = luaL_checknumber(lua, at);
        if (field->is_integer())
            pack_integer(out, number, field->bytes, format.big_endian);
        else if (field->kind == 'f')
            out.add_number(std::bit_cast<uint32_t>(static_cast<float>(number)), 4,
                           format.big_endian);
        else
            out.add_number(std::bit_cast<uint64_t>(number), 8, format.big_endian);
    }
    out.push();
    return 1;
}

double number_of(const Field& field, std::string_view bytes, bool big_endian) {
    if (bytes.size() > 8) bytes = bytes.substr(big_endian ? bytes.size() - 8 : 0, 8);
    const uint64_t bits = number_in(bytes, big_endian);
    if (field.kind == 'f') return std::bit_cast<float>(static_cast<uint32_t>(bits));
    if (field.kind == 'd') return std::bit_cast<double>(bits);
    if (std::isupper(field.kind)) return static_cast<double>(bits);
    const size_t unused = 64 - 8 * bytes.size();
    return static_cast<double>(static_cast<int64_t>(bits << unused) >> unused);
}

// Of `c0`: the value before it, which is not returned.
size_t take_previous_size(lua_State* lua, int results) {
    if (results == 0 || !lua_isnumber(lua, -1)) fail_with(lua, "format 'c0' needs a previous size");
    const auto size = static_cast<size_t>(truncated(lua_tonumber(lua, -1)));
    lua_pop(lua, 1);
    return size;
}

int unpack_struct(lua_State* lua) {
    Format format(lua);
    const std::string_view data = checked_text(lua, 2);
    const lua_Integer first = luaL_optinteger(lua, 3, 1);
    luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
    auto at = static_cast<size_t>(first - 1);
    lua_settop(lua, 2);
    while (auto field = format.next()) {
        luaL_checkstack(lua, 2, "too many results");
        at += format.padding(*field, at);
        if (field->kind == 'c' && field->bytes == 0)
            field->bytes = take_previous_size(lua, lua_gettop(lua) - 2);
        luaL_argcheck(lua, at <= data.size() && field->bytes <= data.size() - at, 2,
                      "data string too short");
        if (field->kind == 's') {
            const size_t end = data.find('\0', at);
            if (end == std::string_view::npos) fail_with(lua, "unfinished string in data");
            field->bytes = end - at;
        }
        const std::string_view bytes = data.substr(at, field->bytes);
        at += bytes.size() + (field->kind == 's');
        if (field->kind == 'c' || field->kind == 's')
            push_text(lua, bytes);
        else if (field->kind != 'x')
            lua_pushnumber(lua, number_of(*field, bytes, format.big_endian));
    }
    lua_pushnumber(lua, static_cast<double>(at + 1));
    return lua_gettop(lua) - 2;
}

int size_of_struct(lua_State* lua) {
    Format format(lua);
    size_t size = 0;
    while (const auto field = format.next()) {
        luaL_argcheck(lua, field->bytes > 0, 1, "options 'c0' and 's' have no fixed size");
        size += format.padding(*field, size) + field->bytes;
    }
    lua_pushnumber(lua, static_cast<double>(size));
    return 1;
}

}  // namespace

void push_struct(lua_State* lua) {
    lua_newtable(lua);
    set_functions(lua,
                  {{"pack", pack_struct}, {"unpack", unpack_struct}, {"size", size_of_struct}});
}

}  // namespace asterias::lua
