module(COLD DEPS base wire port core/store core/feed facet/job facet/names service/execute
            service/feed edge/shared)
