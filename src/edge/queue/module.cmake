module(DEPS base wire/errors wire/json wire/admin port core/store facet/names facet/queue
            facet/route proto/resp service/execute service/feed service/names edge/shared)
