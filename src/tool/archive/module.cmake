module(DEPS base wire core/store HEAVY OpenSSL::Crypto zstd)
