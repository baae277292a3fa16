module(COLD
       DEPS base wire/json core/store core/catalogue client/console client tool/archive
            tool/transfer
       HEAVY fmt::fmt)
