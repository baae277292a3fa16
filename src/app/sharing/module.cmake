module(COLD DEPS base core/dht client client/agent client/console client/files app/file)
