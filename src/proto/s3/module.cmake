module(DEPS base wire wire/json proto/http proto/policy HEAVY OpenSSL::Crypto z pugixml)
