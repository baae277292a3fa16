module(COLD DEPS base proto/cli client client/console lab/experiments sim sim/replay app/config)
