module(WARM DEPS base wire core/peer)
