module(DEPS base wire/json proto/http HEAVY OpenSSL::Crypto z pugixml)
