module(DEPS base port HEAVY Threads::Threads OpenSSL::SSL TEST_HEAVY OpenSSL::SSL)
