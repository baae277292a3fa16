module(DEPS base wire/json port HEAVY Threads::Threads OpenSSL::SSL TEST_HEAVY OpenSSL::SSL)
