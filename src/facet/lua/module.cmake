# This build of Lua raises its errors as C++ exceptions, so destructors run. It is linked
# statically, because machine.cc takes the place of one of its inner functions.
module(DEPS base wire/errors core/store proto/resp
       HEAVY -l:liblua5.1-c++.a -Wl,--wrap=_Z12luaS_newlstrP9lua_StatePKcm)
