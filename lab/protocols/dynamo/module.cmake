module(COLD DEPS base core/dynamo wire lab/protocols/peer)
