module(COLD DEPS base client tool/job tool/sql)
