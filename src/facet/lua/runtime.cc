// What scripts may ask of the interpreter itself: to compile text, to collect garbage, and how much
// time they have used.
#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

// Returns the function, or nil and an error. The function sees the read-only globals of scripts.
int return_compiled(lua_State* lua, std::string_view text, const char* name) {
    if (push_compiled(lua, text, name, machine_of(lua).script_view)) return 1;
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

int compile_string(lua_State* lua) {
    const std::string_view text = checked_text(lua, 1);
    return return_compiled(lua, text, luaL_optstring(lua, 2, text.data()));
}

// The pieces are joined first, so no code of the script runs while the compiler does.
int compile_pieces(lua_State* lua) {
    luaL_checktype(lua, 1, LUA_TFUNCTION);
    const char* name = luaL_optstring(lua, 2, "=(load)");
    Text joined(lua);
    for (;; lua_pop(lua, 1)) {
        lua_pushvalue(lua, 1);
        lua_call(lua, 0, 1);
        if (!lua_isnil(lua, -1) && !lua_isstring(lua, -1))
            fail_with(lua, "reader function must return a string");
        if (text_at(lua, -1).empty()) break;
        joined.add(text_at(lua, -1));
    }
    joined.push();
    return return_compiled(lua, text_at(lua, -1), name);
}

int return_kilobytes(lua_State* lua) {
    lua_pushinteger(lua, lua_gc(lua, LUA_GCCOUNT, 0));
    return 1;
}

// The state serves later scripts too, so the options that tune the collector have no effect.
int collect_garbage(lua_State* lua) {
    enum Option : uint8_t { kCollect, kStep, kCount, kSetPause, kSetStepMul };
    constexpr const char* kOptions[] = {"collect",    "step", "count",   "setpause",
                                        "setstepmul", "stop", "restart", nullptr};
    constexpr int kUsualPercent = 200;
    const int option = luaL_checkoption(lua, 1, "collect", kOptions);
    if (option == kCount) {
        lua_pushnumber(lua, lua_gc(lua, LUA_GCCOUNT, 0) + lua_gc(lua, LUA_GCCOUNTB, 0) / 1024.0);
    } else if (option == kStep) {
        spend(lua, kWorkBetweenReports);
        lua_pushboolean(lua, lua_gc(lua, LUA_GCSTEP, 0));
    } else if (option == kCollect) {
        spend(lua, machine_of(lua).used);
        lua_pushinteger(lua, lua_gc(lua, LUA_GCCOLLECT, 0));
    } else {
        lua_pushinteger(lua, option == kSetPause || option == kSetStepMul ? kUsualPercent : 0);
    }
    return 1;
}

int return_clock(lua_State* lua) {
    lua_pushnumber(lua, machine_of(lua).host->seconds_used());
    return 1;
}

}  // namespace

void set_runtime_functions(lua_State* lua) {
    set_functions(lua, {{"collectgarbage", collect_garbage},
                        {"gcinfo", return_kilobytes},
                        {"load", compile_pieces},
                        {"loadstring", compile_string}});
}

void push_os(lua_State* lua) {
    lua_newtable(lua);
    set_functions(lua, {{"clock", return_clock}});
}

}  // namespace asterias::lua
