# protozero has only headers.
module(DEPS base wire/json proto/grpc)
