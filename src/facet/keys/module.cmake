module(DEPS base core/store facet/list)
