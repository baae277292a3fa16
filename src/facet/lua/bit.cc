// The library `bit`: operations on 32-bit integers, with the interface of LuaBitOp 1.0.
#include <algorithm>
#include <bit>
#include <functional>

#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

// The sum has the number, rounded and modulo 2^32, in the low bits of its mantissa.
uint32_t bits_at(lua_State* lua, int index) {
    return static_cast<uint32_t>(std::bit_cast<uint64_t>(luaL_checknumber(lua, index) + 0x1.8p52));
}

int push_bits(lua_State* lua, uint32_t bits) {
    lua_pushnumber(lua, static_cast<int32_t>(bits));
    return 1;
}

template <typename Operation>
int combine_bits(lua_State* lua) {
    if (lua_gettop(lua) > 2) spend_on_arguments(lua);
    uint32_t bits = bits_at(lua, 1);
    for (int i = 2; i <= lua_gettop(lua); ++i)
        bits = Operation()(bits, bits_at(lua, i));
    return push_bits(lua, bits);
}

template <auto kShift>
int shift_bits(lua_State* lua) {
    const uint32_t bits = bits_at(lua, 1);
    return push_bits(lua,
                     static_cast<uint32_t>(kShift(bits, static_cast<int>(bits_at(lua, 2) & 31))));
}

// A negative number of digits asks for upper case.
int bits_to_hex(lua_State* lua) {
    const uint32_t bits = bits_at(lua, 1);
    const int64_t wanted = lua_isnone(lua, 2) ? 8 : static_cast<int32_t>(bits_at(lua, 2));
    const char* digits = wanted < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    std::string hex;
    for (int64_t left = std::min<int64_t>(std::abs(wanted), 8); left > 0; --left)
        hex.push_back(digits[bits >> 4 * (left - 1) & 15]);
    push_text(lua, hex);
    return 1;
}

}  // namespace

void push_bit(lua_State* lua) {
    lua_newtable(lua);
    set_functions(
        lua, {{"tobit", [](lua_State* s) { return push_bits(s, bits_at(s, 1)); }},
              {"bnot", [](lua_State* s) { return push_bits(s, ~bits_at(s, 1)); }},
              {"bswap", [](lua_State* s) { return push_bits(s, std::byteswap(bits_at(s, 1))); }},
              {"band", combine_bits<std::bit_and<>>},
              {"bor", combine_bits<std::bit_or<>>},
              {"bxor", combine_bits<std::bit_xor<>>},
              {"lshift", shift_bits<[](uint32_t bits, int by) { return bits << by; }>},
              {"rshift", shift_bits<[](uint32_t bits, int by) { return bits >> by; }>},
              {"arshift",
               shift_bits<[](uint32_t bits, int by) { return static_cast<int32_t>(bits) >> by; }>},
              {"rol", shift_bits<[](uint32_t bits, int by) { return std::rotl(bits, by); }>},
              {"ror", shift_bits<[](uint32_t bits, int by) { return std::rotr(bits, by); }>},
              {"tohex", bits_to_hex}});
}

}  // namespace asterias::lua
