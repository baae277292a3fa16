module(DEPS base wire core/store core/transaction facet/all facet/keys facet/parse
            facet/script proto/resp)
