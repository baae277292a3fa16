module(COLD address claims commands edits profile requests where
       DEPS base wire core/store core/collection proto/resp facet/health facet/parse
       TEST_DEPS facet/all)
