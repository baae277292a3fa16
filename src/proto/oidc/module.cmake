module(COLD DEPS base wire wire/json proto/http HEAVY cjose OpenSSL::Crypto)
