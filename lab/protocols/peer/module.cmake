module(COLD DEPS base core/dynamo)
