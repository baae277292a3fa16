module(WARM DEPS base core/dynamo wire core/peer)
