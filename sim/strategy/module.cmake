module(COLD
       DEPS base wire port facet/all service/execute service/rpc edge/shared edge/resp sim/world)
