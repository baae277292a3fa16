// Gives long strings a hash of all their bytes (docs/internals/adr/0082-cost-of-scripts.md).
//
// Lua keeps each string once, in a hash table. Lua 5.1 hashes at most 32 bytes of a string, so long
// strings that differ in few places form one chain, and n of them take n * n steps. The linker
// sends the library's calls of luaS_newlstr to this file (module.cmake). Lua still allocates every
// string and collects it; this file only finds long strings, and chooses their chain.
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "facet/lua/machine_internal.h"

namespace asterias::lua {

// The beginnings of three structures that the headers of Lua do not show. Lua 5.1.5 is the last
// release of 5.1, and check_string_table() compares them with the library.
static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5");

struct StringHead {  // the bytes follow
    StringHead* next;
    uint8_t type, colours, reserved_word;
    uint32_t hash;
    size_t size;

    std::string_view text() const { return {reinterpret_cast<const char*>(this + 1), size}; }
};

StringHead* intern_by_lua(lua_State* lua, const char* bytes,
                          size_t size) asm("__real__Z12luaS_newlstrP9lua_StatePKcm");
StringHead* intern(lua_State* lua, const char* bytes,
                   size_t size) asm("__wrap__Z12luaS_newlstrP9lua_StatePKcm");

namespace {

struct SharedHead {
    StringHead** chains;
    uint32_t strings;
    int chain_count;  // a power of two
    lua_Alloc allocator;
    Machine* machine;
    uint8_t live_white;

    StringHead*& chain_of(uint32_t hash) const {
        return chains[hash & static_cast<uint32_t>(chain_count - 1)];
    }
};

struct ThreadHead {
    void* next;
    uint8_t type, colours, status;
    void *top, *base;
    SharedHead* shared;
};

// Lua hashes shorter strings whole. They keep its hash, so `pairs` has the same order as in Redis.
constexpr size_t kSampledBytesLeast = 32;
// The collector has two whites. An object with the one that is not live is about to be freed.
constexpr uint8_t kBothWhites = 3;

SharedHead& shared_of(lua_State* lua) { return *reinterpret_cast<ThreadHead*>(lua)->shared; }

void move_to_chain(const SharedHead& shared, StringHead& string, uint32_t hash) {
    StringHead** link = &shared.chain_of(string.hash);
    while (*link != &string)
        link = &(*link)->next;
    *link = string.next;
    string.hash = hash;
    string.next = std::exchange(shared.chain_of(hash), &string);
}

}  // namespace

StringHead* intern(lua_State* lua, const char* bytes, size_t size) {
    if (size < kSampledBytesLeast) return intern_by_lua(lua, bytes, size);
    const SharedHead& shared = shared_of(lua);
    shared.machine->note_string(size);
    const std::string_view text(bytes, size);
    const auto hash = static_cast<uint32_t>(stable_hash(text));
    for (StringHead* known = shared.chain_of(hash); known; known = known->next) {
        if (known->hash != hash || known->text() != text) continue;
        if (known->colours & kBothWhites & ~shared.live_white) known->colours ^= kBothWhites;
        return known;
    }
    StringHead* made = intern_by_lua(lua, bytes, size);
    move_to_chain(shared, *made, hash);
    return made;
}

void check_string_table(lua_State* lua) {
    const SharedHead& shared = shared_of(lua);
    CHECK(shared.allocator == lua_getallocf(lua, nullptr) && shared.machine == &machine_of(lua),
          "the state of Lua has the layout of release 5.1.5");
    const std::string sample(kSampledBytesLeast, '?');
    const uint32_t before = shared.strings;
    push_text(lua, sample);
    const StringHead* first = shared.chain_of(static_cast<uint32_t>(stable_hash(sample)));
    CHECK(shared.strings == before + 1 && first && first->text().data() == lua_tostring(lua, -1) &&
              first->size == sample.size() && first->colours == (shared.live_white & kBothWhites),
          "the program is linked so that Lua makes its strings through intern()");
    lua_pop(lua, 1);
}

}  // namespace asterias::lua
