module(WARM DEPS base wire/admin port proto/http proto/trace edge/shared)
