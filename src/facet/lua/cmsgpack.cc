// The library `cmsgpack`: MessagePack (github.com/msgpack/msgpack, spec.md) without its extension
// types. Values get the same bytes as in Redis.
#include <algorithm>
#include <bit>
#include <cmath>

#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

constexpr int kPackedDepthMost = 16;  // a deeper table is packed as nil, which ends cycles
constexpr int kUnpackedDepthMost = 1000;
constexpr uint64_t kPackedValueWork = 32;

// The first byte of a value. Those with a size of 8, 16, 32 or 64 bits follow each other.
constexpr uint8_t kShortMap = 0x80, kShortArray = 0x90, kShortString = 0xa0, kNil = 0xc0,
                  kFalse = 0xc2, kTrue = 0xc3, kBinary8 = 0xc4, kFloat = 0xca, kDouble = 0xcb,
                  kUnsigned8 = 0xcc, kSigned8 = 0xd0, kString8 = 0xd9, kArray16 = 0xdc,
                  kMap16 = 0xde, kShortNegative = 0xe0;

class Packer {
public:
    explicit Packer(lua_State* lua) : lua_(lua), out_(lua) {}

    // `index` is absolute.
    void pack(int index, int depth) {
        spend(lua_, kPackedValueWork);
        const int type = lua_type(lua_, index);
        if (type == LUA_TBOOLEAN) return head(lua_toboolean(lua_, index) ? kTrue : kFalse);
        if (type == LUA_TNUMBER) return pack_number(lua_tonumber(lua_, index));
        if (type == LUA_TSTRING) return pack_string(text_at(lua_, index));
        if (type == LUA_TTABLE && depth < kPackedDepthMost) return pack_table(index, depth + 1);
        head(kNil);
    }
    void push() const { out_.push(); }

private:
    void head(uint64_t tag, uint64_t number = 0, size_t bytes = 0) {
        out_.add(static_cast<char>(tag));
        out_.add_number(number, bytes, true);
    }
    // 0, 1, 2 or 3 for a number that needs 1, 2, 4 or 8 bytes.
    static unsigned width_of(uint64_t number) {
        return unsigned{number > UINT8_MAX} + (number > UINT16_MAX) + (number > UINT32_MAX);
    }

    void pack_number(double number) {
        const int64_t whole = truncated(number);
        const auto bits = static_cast<uint64_t>(whole);
        if (static_cast<double>(whole) == number) {
            if (whole >= -32 && whole < 128) return head(bits);
            const unsigned width = width_of(whole < 0 ? ~bits << 1 : bits);
            return head((whole < 0 ? kSigned8 : kUnsigned8) + width, bits, size_t{1} << width);
        }
        const auto narrow = static_cast<float>(number);
        if (narrow == number) return head(kFloat, std::bit_cast<uint32_t>(narrow), 4);
        head(kDouble, std::bit_cast<uint64_t>(number), 8);
    }

    void pack_string(std::string_view text) {
        const unsigned width = width_of(text.size());
        text.size() < 32 ? head(kShortString + text.size())
                         : head(kString8 + width, text.size(), size_t{1} << width);
        out_.add(text);
    }

    // A table is an array if its keys are the numbers from 1 on.
    void pack_table(int table, int depth) {
        luaL_checkstack(lua_, 4, "cmsgpack.pack");
        size_t count = 0;
        double highest = 0;
        for (lua_pushnil(lua_); lua_next(lua_, table); lua_pop(lua_, 1), ++count) {
            const double key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
            highest = key >= 1 && key == std::floor(key) ? std::max(highest, key) : INFINITY;
        }
        spend(lua_, count * kPackedValueWork);
        const bool is_array = highest == static_cast<double>(count), is_wide = count > UINT16_MAX;
        count < 16
            ? head((is_array ? kShortArray : kShortMap) + count)
            : head((is_array ? kArray16 : kMap16) + unsigned{is_wide}, count, is_wide ? 4 : 2);
        const int top = lua_gettop(lua_);
        if (is_array) {
            for (size_t i = 1; i <= count; ++i, lua_pop(lua_, 1)) {
                lua_rawgeti(lua_, table, static_cast<int>(i));
                pack(top + 1, depth);
            }
            return;
        }
        for (lua_pushnil(lua_); lua_next(lua_, table); lua_pop(lua_, 1)) {
            pack(top + 1, depth);
            pack(top + 2, depth);
        }
    }

    lua_State* const lua_;
    Text out_;
};

class Unpacker {
public:
    Unpacker(lua_State* lua, std::string_view bytes) : lua_(lua), rest_(bytes) {}

    size_t remaining() const { return rest_.size(); }

    void push_value(int depth) {
        if (depth > kUnpackedDepthMost) fail_with(lua_, "Too many nested values in input.");
        luaL_checkstack(lua_, 3, "too many values at once; use unpack_one or unpack_limit");
        spend(lua_, kPackedValueWork);
        const auto tag = static_cast<uint8_t>(take_number(1));
        const auto is_among = [tag](uint8_t first, int count) {
            return tag >= first && tag < first + count;
        };
        const auto sized = [&](uint8_t first, size_t least) {
            return take_number(least << (tag - first));
        };
        if (tag < kShortMap || tag >= kShortNegative) return push_number(static_cast<int8_t>(tag));
        if (tag < kShortArray) return push_map(tag & 15, depth);
        if (tag < kShortString) return push_array(tag & 15, depth);
        if (tag < kNil) return push_text(lua_, take(tag & 31));
        if (tag == kNil) return lua_pushnil(lua_);
        if (tag == kFalse || tag == kTrue) return lua_pushboolean(lua_, tag == kTrue);
        if (tag == kFloat)
            return push_number(std::bit_cast<float>(static_cast<uint32_t>(take_number(4))));
        if (tag == kDouble) return push_number(std::bit_cast<double>(take_number(8)));
        if (is_among(kUnsigned8, 4)) return push_number(sized(kUnsigned8, 1));
        if (is_among(kSigned8, 4)) {
            const int unused = 64 - (8 << (tag - kSigned8));
            return push_number(static_cast<int64_t>(sized(kSigned8, 1) << unused) >> unused);
        }
        if (is_among(kBinary8, 3)) return push_text(lua_, take(sized(kBinary8, 1)));
        if (is_among(kString8, 3)) return push_text(lua_, take(sized(kString8, 1)));
        if (is_among(kArray16, 2)) return push_array(sized(kArray16, 2), depth);
        if (is_among(kMap16, 2)) return push_map(sized(kMap16, 2), depth);
        fail_with(lua_, "Bad data format in input.");
    }

private:
    std::string_view take(size_t bytes) {
        if (bytes > rest_.size()) fail_with(lua_, "Missing bytes in input.");
        const std::string_view taken = rest_.substr(0, bytes);
        rest_.remove_prefix(bytes);
        return taken;
    }
    uint64_t take_number(size_t bytes) { return number_in(take(bytes), true); }
    void push_number(auto number) { lua_pushnumber(lua_, static_cast<double>(number)); }

    // A table grows with the values that are there, not with the count that the input states.
    void push_array(uint64_t count, int depth) {
        lua_createtable(lua_, static_cast<int>(std::min<uint64_t>(count, 16)), 0);
        for (uint64_t i = 1; i <= count; ++i) {
            push_value(depth + 1);
            lua_rawseti(lua_, -2, static_cast<int>(i));
        }
    }
    void push_map(uint64_t count, int depth) {
        lua_newtable(lua_);
        for (; count > 0; --count) {
            push_value(depth + 1);
            push_value(depth + 1);
            lua_rawset(lua_, -3);
        }
    }

    lua_State* const lua_;
    std::string_view rest_;
};

int pack_values(lua_State* lua) {
    const int count = lua_gettop(lua);
    luaL_argcheck(lua, count > 0, 1, "MessagePack pack needs input.");
    Packer packer(lua);
    for (int i = 1; i <= count; ++i)
        packer.pack(i, 0);
    packer.push();
    return 1;
}

// Without a limit and an offset it returns all values. Else it first returns where the next value
// begins, or -1 at the end.
int unpack_values(lua_State* lua, lua_Integer limit, lua_Integer offset) {
    const std::string_view bytes = checked_text(lua, 1);
    if (limit < 0 || offset < 0) fail_with(lua, "The limit and the offset must not be negative.");
    if (offset > std::ssize(bytes)) fail_with(lua, "The offset is greater than the input length.");
    const bool takes_all = limit == 0 && offset == 0;
    lua_settop(lua, 1);
    Unpacker in(lua, bytes.substr(static_cast<size_t>(offset)));
    while (in.remaining() > 0 && (takes_all || limit-- > 0))
        in.push_value(0);
    if (takes_all) return lua_gettop(lua) - 1;
    lua_pushnumber(lua, in.remaining() ? static_cast<double>(bytes.size() - in.remaining()) : -1);
    lua_insert(lua, 2);
    return lua_gettop(lua) - 1;
}

int unpack_some(lua_State* lua) {
    return unpack_values(lua, luaL_checkinteger(lua, 2), luaL_optinteger(lua, 3, 0));
}

}  // namespace

void push_cmsgpack(lua_State* lua) {
    lua_newtable(lua);
    set_functions(
        lua,
        {{"pack", pack_values},
         {"unpack", [](lua_State* s) { return unpack_values(s, 0, 0); }},
         {"unpack_one", [](lua_State* s) { return unpack_values(s, 1, luaL_optinteger(s, 2, 0)); }},
         {"unpack_limit", unpack_some}});
}

}  // namespace asterias::lua
