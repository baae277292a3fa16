// facet/lua/machine_internal.h: one Lua state with its budgets, and what the libraries share.
#pragma once

#include <array>
#include <exception>
#include <initializer_list>
#include <lua5.1/lua.hpp>
#include <map>

#include "base/prng.h"
#include "facet/lua/interpreter.h"

namespace asterias::lua {

struct JsonSettings {
    int encode_depth = 1000, decode_depth = 1000, precision = 14;
    int sparse_converts = 0, sparse_ratio = 2, sparse_safe = 10;
    int encodes_invalid = 0;  // 1: as text; 2: as null
    int decodes_invalid = 1, keeps_buffer = 1, marks_arrays = 0;
};

// cjson encodes a table as an array, also if it is empty, if its metatable has this field.
inline constexpr const char* kArrayMark = "__is_cjson_array";

// What a library has registered. The references are into the registry of Lua.
struct Library {
    std::vector<Function> functions;
    std::map<std::string, int, std::less<>> callbacks;  // by name in lower case
};

// What one script may change. The next one begins with the defaults.
struct Settings {
    bool is_resp3 = false;
    JsonSettings json;
    std::optional<Prng> random;
    int objects_named = 0;  // by tostring
};

struct Machine {
    Machine();
    ~Machine();
    Machine(const Machine&) = delete;

    void begin(Host& of_script);
    // Reports the work so far to the host. False if the script has to end.
    bool settle() noexcept;
    // Makes the thread the one that runs, and counts its instructions.
    void watch(lua_State* thread);
    void note_string(size_t bytes);

    lua_State* main = nullptr;
    lua_State* running = nullptr;
    Host* host = nullptr;
    std::exception_ptr stopped;  // why the script has to end
    uint64_t unreported = 0;     // work
    size_t used = 0;
    Allowed allowed;
    size_t longest_string = 0;  // of those that the script can reach, or more
    // How many blocks exist, by the number of bits of their size.
    std::array<uint32_t, 65> blocks{};
    size_t collects_at = 0;  // of `used`, which includes every Text
    int interval = 0;        // instructions between two reports

    // References into the registry. Scripts see the globals only through a read-only view.
    int globals = LUA_NOREF, script_view = LUA_NOREF, library_view = LUA_NOREF;
    int loading_globals = LUA_NOREF, object_names = LUA_NOREF, array_mark = LUA_NOREF;
    int error_handler = LUA_NOREF;  // made by the first script

    std::map<std::string, int, std::less<>> scripts;  // references, by digest
    std::map<std::string, Library, std::less<>> libraries;
    Library* loading = nullptr;
    std::string failed_at;  // "@user_script:3"
    Settings settings;
};

inline Machine& machine_of(lua_State* lua) {
    void* machine = nullptr;
    lua_getallocf(lua, &machine);
    return *static_cast<Machine*>(machine);
}

// Raises an error of Lua with this text, behind the place in the script.
[[noreturn]] void fail_with(lua_State* lua, std::string_view text);
// Raises the table {err = text}. The text begins with its code.
[[noreturn]] void fail_as_reply(lua_State* lua, std::string_view text);
// Ends the script with kv::Aborted. `error` lives for ever.
[[noreturn]] void abort_script(lua_State* lua, std::string_view error);
// A function that catches errors of Lua calls this afterwards.
void leave_if_stopped(lua_State* lua);

inline constexpr uint64_t kWorkBetweenReports = 4096;
inline void spend(lua_State* lua, uint64_t work) {
    Machine& machine = machine_of(lua);
    machine.unreported += work;
    if (machine.unreported >= kWorkBetweenReports && !machine.settle()) leave_if_stopped(lua);
}

// A function in C cannot be ended while it converts strings to numbers. So one that takes any
// number of arguments pays for them in advance.
void spend_on_arguments(lua_State* lua);

// For a loop in C that may call a function in C, also as a metamethod. No instruction runs there,
// and a call such as table.maxn may walk all memory, so it brings a report as near as one does.
inline void spend_on_callback(lua_State* lua) {
    spend(lua, kWorkBetweenReports / static_cast<uint64_t>(machine_of(lua).interval));
}

// Lua would catch an exception of the host, and take it for an error that pcall may handle.
// Requires: `ask` does not call Lua.
template <typename Ask>
auto ask_host(lua_State* lua, Ask ask) {
    Machine& machine = machine_of(lua);
    decltype(ask(*machine.host)) answer{};
    try {
        answer = ask(*machine.host);
    } catch (...) {
        machine.stopped = std::current_exception();
    }
    leave_if_stopped(lua);
    return answer;
}

inline void push_text(lua_State* lua, std::string_view text) {
    lua_pushlstring(lua, text.empty() ? "" : text.data(), text.size());
}
// Of a string or a number, which becomes a string; else empty.
inline std::string_view text_at(lua_State* lua, int index) {
    size_t size = 0;
    const char* text = lua_tolstring(lua, index, &size);
    return {text, size};
}
inline std::string_view checked_text(lua_State* lua, int index) {
    size_t size = 0;
    const char* text = luaL_checklstring(lua, index, &size);
    return {text, size};
}
// Without the fraction. A number beyond the range, or NaN, gives the least value, as on x86.
int64_t truncated(double number);
// Pushes table[name] without metamethods, and returns its type. `table` is an absolute index.
int push_field(lua_State* lua, int table, const char* name);
// Of the table on top of the stack.
void set_functions(lua_State* lua, std::initializer_list<luaL_Reg> functions);

// A string that a library builds. It counts as work, and as memory of the script.
class Text {
public:
    explicit Text(lua_State* lua) : lua_(lua) {}
    ~Text() { machine_of(lua_).used -= text_.size(); }
    Text(const Text&) = delete;

    void add(std::string_view more) {
        make_room(more.size());
        text_.append(more);
    }
    void add(char byte, size_t count = 1) {
        make_room(count);
        text_.append(count, byte);
    }
    // The low `bytes` bytes of the number.
    void add_number(uint64_t number, size_t bytes, bool big_endian);
    size_t size() const { return text_.size(); }
    void push() const { push_text(lua_, text_); }

private:
    void make_room(size_t bytes);

    lua_State* const lua_;
    std::string text_;
};
// Requires: at most 8 bytes.
uint64_t number_in(std::string_view bytes, bool big_endian);

// machine.cc
void check_string_table(lua_State* lua);

// interpreter.cc
// Pushes the compiled function with the globals `view`; or pushes an error, and returns false.
bool push_compiled(lua_State* lua, std::string_view text, const char* name, int view);

// sandbox.cc
void open_sandbox(lua_State* lua);
// Lets library code see the globals for loading, or those for running.
void show_to_libraries(lua_State* lua, int globals);

// Each of these pushes the table of its library.
void push_bit(lua_State* lua);
void push_cjson(lua_State* lua);
void push_cmsgpack(lua_State* lua);
void push_struct(lua_State* lua);
void push_redis(lua_State* lua);
void push_redis_for_loading(lua_State* lua);
// Adds load, loadstring, collectgarbage and gcinfo to the table on top of the stack.
void set_runtime_functions(lua_State* lua);
void push_os(lua_State* lua);
// Adds find, match, gmatch and gsub to the table on top of the stack.
void set_pattern_functions(lua_State* lua);

// replies.cc
void push_reply(lua_State* lua, const kv::Reply& reply);
void push_error(lua_State* lua, std::string_view text);
// Of the value on top of the stack.
kv::Reply reply_of(lua_State* lua);
kv::Reply error_reply(std::string_view text);

}  // namespace asterias::lua
