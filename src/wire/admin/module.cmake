gather(reporters */*/findings.def wire/admin/gathered.def)
module(COLD DEPS base wire/json)
