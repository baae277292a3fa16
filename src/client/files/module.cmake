module(WARM
       DEPS base wire/errors proto/resp runtime/epoll client/console client
       HEAVY OpenSSL::Crypto)
