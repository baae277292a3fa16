// The budgets of a Lua state: its allocator, and its hook for instructions.
#include <algorithm>
#include <bit>
#include <cstdlib>
#include <utility>

#include "base/check.h"
#include "facet/lua/machine_internal.h"

namespace asterias::lua {
namespace {

constexpr uint64_t kInstructionWork = 4, kDigitWork = 16;
constexpr uint64_t kAllocatedBetweenReports = 256 * 1024;

// One instruction may compare two long strings, or walk a large table. So the more memory a script
// has, the more often the host has a chance to end it.
int interval_for(const Machine& machine) {
    const size_t patience = machine.allowed.has_own_thread ? 8 : 1;
    // Lua compares zero bytes one call of strcoll() at a time, some 40 MB in a second.
    const size_t by_string = (patience << 22) / (machine.longest_string + 1);
    const size_t by_total = (patience << 30) / (machine.used + 1);
    return static_cast<int>(std::clamp<size_t>(std::min(by_string, by_total), 2, 1000));
}

size_t room_of(const Machine& machine) {
    return machine.allowed.memory_bytes - std::min(machine.used, machine.allowed.memory_bytes);
}

// Lua lets its memory double between collections, and cannot collect when an allocation fails.
void collect_near_the_limit(lua_State* lua, Machine& machine) {
    if (machine.used < machine.collects_at) return;
    lua_gc(lua, LUA_GCCOLLECT, 0);
    machine.collects_at =
        machine.used + std::max(room_of(machine) / 4, machine.allowed.memory_bytes / 64);
    spend(lua, machine.used);
}

void on_instructions(lua_State* lua, lua_Debug*) {
    Machine& machine = machine_of(lua);
    machine.unreported += kInstructionWork * static_cast<uint64_t>(machine.interval);
    if (!machine.settle()) leave_if_stopped(lua);
    collect_near_the_limit(lua, machine);
}

// The most that it costs to read the string. strtod() is slow, but most texts end it at once.
uint64_t work_of_reading(std::string_view text) {
    constexpr std::string_view kBeginsNumber = "0123456789+-.iInN \t\n\v\f\r";
    return text.size() * (!text.empty() && kBeginsNumber.contains(text[0]) ? kDigitWork : 1);
}

bool may_grow(Machine& machine, size_t growth) {
    if (machine.stopped) return false;
    if (growth > room_of(machine)) {
        machine.stopped = std::make_exception_ptr(kv::Aborted{kv::Reply::error(kOutOfMemory)});
        return false;
    }
    machine.unreported += growth;
    return machine.unreported < kAllocatedBetweenReports || machine.settle();
}

void* allocate(void* owner, void* block, size_t old_size, size_t size) {
    Machine& machine = *static_cast<Machine*>(owner);
    if (size > old_size && machine.host && !may_grow(machine, size - old_size)) return nullptr;
    void* moved = nullptr;
    if (size == 0)
        std::free(block);
    else if (moved = std::realloc(block, size); !moved)
        return nullptr;
    machine.used += size - old_size;
    if (old_size > 0) --machine.blocks[std::bit_width(old_size)];
    if (size > 0) ++machine.blocks[std::bit_width(size)];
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
        check_string_table(lua);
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
    allowed = host->allowed();
    collects_at = allowed.memory_bytes / 4;
    // A string of an earlier script may still be there, but none is longer than the largest block.
    size_t bits = blocks.size() - 1;
    while (bits > 0 && blocks[bits] == 0)
        --bits;
    longest_string = std::min(longest_string, size_t{1} << bits);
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
    // To watch starts the count anew. If that happened at each report, the hook might never run.
    if (const int wanted = interval_for(*this); wanted < interval / 2 || wanted > 2 * interval)
        watch(running);
    return !stopped;
}

void Machine::watch(lua_State* thread) {
    running = thread;
    interval = interval_for(*this);
    lua_sethook(thread, on_instructions, LUA_MASKCOUNT, interval);
}

void Machine::note_string(size_t bytes) {
    if (bytes <= longest_string) return;
    longest_string = bytes;
    if (host && interval_for(*this) < interval / 2) watch(running);
}

void spend_on_arguments(lua_State* lua) {
    uint64_t work = 0;
    for (int i = lua_gettop(lua); i > 0; --i)
        work += kInstructionWork +
                (lua_type(lua, i) == LUA_TSTRING ? work_of_reading(text_at(lua, i)) : 0);
    spend(lua, work);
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
    Machine& machine = machine_of(lua_);
    if (bytes > std::min(machine.allowed.memory_bytes / 2 - text_.size(), room_of(machine)))
        abort_script(lua_, kOutOfMemory);
    spend(lua_, 8 + bytes);
    machine.used += bytes;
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
