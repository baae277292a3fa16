module(COLD DEPS base wire/errors proto/resp client/console client HEAVY OpenSSL::Crypto)
