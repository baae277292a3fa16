module(COLD DEPS base proto/resp client/console client HEAVY OpenSSL::Crypto)
