module(COLD DEPS base wire port core/store core/catalogue core/trust service/router)
