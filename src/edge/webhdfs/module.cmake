module(COLD
       DEPS base port wire/json core/users proto/http proto/policy proto/resp facet/file
            edge/shared edge/file edge/web)
