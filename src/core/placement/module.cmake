module(WARM DEPS base)
