module(COLD
       DEPS base client/console app/config tool/backup tool/dev tool/demo sim app/server
            app/cli)
