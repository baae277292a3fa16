module(COLD DEPS base wire/json port core/site proto/http service/site edge/shared edge/http)
