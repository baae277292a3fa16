// The budgets of a Lua state: its allocator and its count hook.
#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/check.h"
#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

constexpr uint64_t kInstructionWork = 4;
constexpr uint64_t kAllocatedBetweenReports = 256 * 1024;

// One instruction may compare two long strings, or walk a large table. So the more memory a script
// has, the more often the host has a chance to end it.
int interval_for(const Machine& machine) {
    const size_t by_block = (size_t{1} << 24) / (machine.largest_block + 1);
    const size_t by_total = (size_t{1} << 30) / (machine.used + 1);
    return static_cast<int>(std::clamp<size_t>(std::min(by_block, by_total), 8, 1000));
}

void on_instructions(lua_State* lua, lua_Debug*) {
    Machine& machine = machine_of(lua);
    machine.unreported += kInstructionWork * static_cast<uint64_t>(machine.interval);
    if (!machine.settle()) leave_if_stopped(lua);
}

bool may_grow(Machine& machine, size_t block, size_t growth) {
    if (machine.stopped) return false;
    if (growth > kScriptMemoryMax - std::min(machine.used, kScriptMemoryMax)) {
        machine.stopped = std::make_exception_ptr(kv::Aborted{kv::Reply::error(kOutOfMemory)});
        return false;
    }
    machine.unreported += growth;
    if (block > machine.largest_block) {
        machine.largest_block = block;
        if (interval_for(machine) < machine.interval) machine.watch(machine.running);
    }
    return machine.unreported < kAllocatedBetweenReports || machine.settle();
}

void* allocate(void* owner, void* block, size_t old_size, size_t size) {
    Machine& machine = *static_cast<Machine*>(owner);
    if (size > old_size && machine.host && !may_grow(machine, size, size - old_size))
        return nullptr;
    void* moved = nullptr;
    if (size == 0)
        std::free(block);
    else if (moved = std::realloc(block, size); !moved)
        return nullptr;
    machine.used += size - old_size;
    return moved;
}

[[noreturn]] void raise_top(lua_State* lua) {
    lua_error(lua);
    std::unreachable();
}

}  // namespace

Machine::Machine() {
    main = running = lua_newstate(allocate, this);
    CHECK(main, "there is memory for a Lua state");
    const auto open = [](lua_State* lua) {
        open_sandbox(lua);
        return 0;
    };
    CHECK(lua_cpcall(main, open, nullptr) == 0, "there is memory for the libraries of Lua");
}

Machine::~Machine() {
    host = nullptr;
    lua_close(main);
}

void Machine::begin(Host& of_script) {
    host = &of_script;
    unreported = 0;
    // Only the variables of libraries and the constants of scripts outlive a call.
    if (libraries.empty()) largest_block = largest_source;
    if (settings.objects_named > 0) {
        lua_pushboolean(main, false);
        lua_rawseti(main, LUA_REGISTRYINDEX, object_names);
    }
    settings = {};
    failed_at.clear();
    watch(main);
}

bool Machine::settle() noexcept {
    if (stopped) return false;
    try {
        host->spend(std::exchange(unreported, 0));
    } catch (...) {
        stopped = std::current_exception();
    }
    if (interval_for(*this) != interval) watch(running);
    return !stopped;
}

void Machine::watch(lua_State* thread) {
    running = thread;
    interval = interval_for(*this);
    lua_sethook(thread, on_instructions, LUA_MASKCOUNT, interval);
}

void fail_with(lua_State* lua, std::string_view text) {
    luaL_checkstack(lua, 2, "error");
    luaL_where(lua, 1);
    push_text(lua, text);
    lua_concat(lua, 2);
    raise_top(lua);
}

void fail_as_reply(lua_State* lua, std::string_view text) {
    push_error(lua, text);
    raise_top(lua);
}

void abort_script(lua_State* lua, std::string_view error) {
    Machine& machine = machine_of(lua);
    if (!machine.stopped)
        machine.stopped = std::make_exception_ptr(kv::Aborted{kv::Reply::error(error)});
    lua_pushnil(lua);
    raise_top(lua);
}

void leave_if_stopped(lua_State* lua) {
    if (!machine_of(lua).stopped) return;
    lua_pushnil(lua);
    raise_top(lua);
}

int64_t truncated(double number) {
    return number >= -0x1p63 && number < 0x1p63 ? static_cast<int64_t>(number) : INT64_MIN;
}

int push_field(lua_State* lua, int table, const char* name) {
    lua_pushstring(lua, name);
    lua_rawget(lua, table);
    return lua_type(lua, -1);
}

void set_functions(lua_State* lua, std::initializer_list<luaL_Reg> functions) {
    for (const auto& [name, function] : functions) {
        lua_pushcfunction(lua, function);
        lua_setfield(lua, -2, name);
    }
}

// Lua needs as much again to take the string.
void Text::make_room(size_t bytes) {
    if (bytes > kScriptMemoryMax / 2 - text_.size()) abort_script(lua_, kOutOfMemory);
    spend(lua_, 8 + bytes);
}

void Text::add_number(uint64_t number, size_t bytes, bool big_endian) {
    make_room(bytes);
    for (size_t i = 0; i < bytes; ++i)
        text_.push_back(static_cast<char>(number >> 8 * (big_endian ? bytes - 1 - i : i)));
}

uint64_t number_in(std::string_view bytes, bool big_endian) {
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.size(); ++i)
        number = number << 8 | static_cast<uint8_t>(bytes[big_endian ? i : bytes.size() - 1 - i]);
    return number;
}

}  // namespace asterias::lua
