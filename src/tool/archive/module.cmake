module(DEPS base wire core/store core/trust client/console HEAVY OpenSSL::Crypto zstd)
