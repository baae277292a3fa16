module(WARM
       DEPS base wire/json proto/cli client client/console app/admin app/admin/all app/config
       HEAVY fmt::fmt)
