module(DEPS base wire/json proto/http proto/policy HEAVY OpenSSL::Crypto z pugixml)
