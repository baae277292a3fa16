module(COLD DEPS base wire core/catalogue TEST_DEPS core/store)
