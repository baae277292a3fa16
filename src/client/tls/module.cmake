module(COLD DEPS base HEAVY OpenSSL::SSL)
