module(DEPS base core/users proto/resp facet/names facet/queue facet/topic_commands)
