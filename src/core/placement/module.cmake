module(WARM DEPS base wire)
