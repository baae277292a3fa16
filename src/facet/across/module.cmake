module(DEPS base wire core/store core/transaction facet/all facet/keys facet/script)
