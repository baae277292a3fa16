module(COLD DEPS base client/console app/parser runtime/sandbox)
