module(COLD DEPS base wire port core/store core/catalogue service/router)
