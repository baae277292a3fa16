module(WARM DEPS base wire core/store core/catalogue core/transaction core/stream core/backup)
