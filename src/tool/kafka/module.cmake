module(COLD DEPS base wire/errors wire/json port proto/resp proto/records facet/topic
                 facet/topic_commands client client/console tool/transfer
       HEAVY ${CMAKE_DL_LIBS})
