module(WARM DEPS base core/store core/catalogue core/transaction core/stream core/backup)
