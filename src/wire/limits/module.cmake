gather(with_limits "*/limits.def;*/*/limits.def;*/*/*/limits.def" wire/limits/gathered.def)
module(COLD DEPS base)
