module(WARM DEPS base wire core/store core/catalogue core/stream)
