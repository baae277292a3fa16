module(COLD
       DEPS base wire/errors wire/json wire/admin runtime/epoll client/console client app/config
            sim/replay lab/experiments core/users facet/queue facet/flow facet/route
            facet/topic_commands proto/resp proto/http client/files
       HEAVY fmt::fmt)
embed_text(asterias_app_cli docs/map.md app/cli/concepts.h app::map_text)
