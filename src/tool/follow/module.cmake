module(CATCHES
       COLD DEPS base wire wire/errors wire/json wire/rdb port proto/http proto/psync proto/resp
       core/store core/catalogue facet/hash facet/hyperloglog facet/json facet/keys facet/all
       client client/console tool/transfer tool/rdb)
