module(COLD survey
       DEPS base wire wire/admin core/store core/collection core/recovery facet/names
            proto/zookeeper
       TEST_DEPS facet/all)
