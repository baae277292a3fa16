gather(commands app/*/admin.def app/admin/all/gathered.def)
module(COLD DEPS ${commands})
