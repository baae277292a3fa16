// tool/kafka/login.h: turns the URL, the options and a properties file into properties of
// librdkafka. The file may be written for Kafka's Java tools or for librdkafka.
// Errors: InvalidArgument, with a text that never contains a password. Threading: any thread.
#pragma once

#include <map>
#include <string>

#include "client/access.h"

namespace asterias::app::from_kafka {

using Properties = std::map<std::string, std::string>;

// Reads the format of java.util.Properties, except for \u escapes.
Result<Properties> read_properties(std::string_view text);

// `url` is kafka://[USER@]HOST[:PORT][,HOST[:PORT]], or kafkas:// for TLS. The URL and the options
// override the file. The password comes from the password file of `options`, or else from `file`,
// or else from ASTERIAS_SOURCE_PASSWORD.
Result<Properties> login_properties(std::string_view url, const AccessOptions& options,
                                    Properties file);

}  // namespace asterias::app::from_kafka
