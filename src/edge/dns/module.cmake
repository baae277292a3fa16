module(DEPS base port proto/dns facet/names service/names edge/shared)
