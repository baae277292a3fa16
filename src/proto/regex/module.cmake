module(WARM DEPS base HEAVY re2)
