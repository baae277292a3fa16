module(COLD DEPS base wire core/raft core/store core/catalogue)
