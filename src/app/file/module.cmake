module(COLD DEPS base wire/errors wire/json proto/s3 client client/console client/files
                 facet/file_commands)
