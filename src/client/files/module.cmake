module(COLD DEPS base runtime/epoll wire/errors proto/resp client/console client HEAVY
                 OpenSSL::Crypto)
