module(WARM DEPS base port)
