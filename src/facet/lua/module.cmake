# This build of Lua raises its errors as C++ exceptions, so destructors run.
module(DEPS base wire/errors core/store proto/resp HEAVY lua5.1-c++)
