gather(early_commands */*/cli.def gathered/cli.def)
gather(late_commands */*/cli_late.def gathered/cli_late.def)
set(EARLY_MODULES base proto/cli client/console runtime/sandbox ${early_commands})
module(COLD DEPS ${EARLY_MODULES} ${late_commands})
