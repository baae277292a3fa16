module(COLD
       DEPS base wire/json runtime/epoll service/node client/console client app/config
            tool/transfer tool/rdb tool/backup tool/bench sim/replay lab/experiments
       HEAVY fmt::fmt CLI11::CLI11)
embed_text(asterias_app_cli docs/map.md app/cli/concepts.h app::map_text)
