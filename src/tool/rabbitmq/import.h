// tool/rabbitmq/import.h: asterias import definitions.json, which takes RabbitMQ's export.
#pragma once

#include "tool/transfer/transfer.h"

namespace asterias::app {

// Whether it is a regular file that begins as an object of JSON does.
bool is_json_file(const std::string& path);
// `vhost` is as for read_definitions(). Returns the exit code, which is kCheckFailed if some
// entries were not imported, or kRefused if `strict` has kept all from being written.
int run_import_from_rabbitmq(const TransferOptions& options, const std::string& vhost);

}  // namespace asterias::app
