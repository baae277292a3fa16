module(WARM DEPS base wire core/store core/session core/catalogue core/recovery)
