module(DEPS base wire core/catalogue)
