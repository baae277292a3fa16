module(DEPS base proto/resp client/tls)
