module(WARM DEPS base core/dynamo)
