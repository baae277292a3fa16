module(COLD DEPS base wire/errors proto/s3 client client/console client/files)
