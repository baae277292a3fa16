// app/server/keys/master_keys.h: reads the file that the setting master-key-file names. The calls
// block. Threading: any thread.
#pragma once

#include "app/config/settings.h"
#include "port/cipher.h"

namespace asterias::app {

// Returns no keys if the setting is empty. Errors: InvalidArgument, with a text for the operator.
Result<port::MasterKeys> read_master_keys(const config::Settings& settings);

// Logs the IDs of the keys, and a warning if their file is on the file system of the data.
void log_master_keys(const config::Settings& settings, const port::MasterKeys& keys,
                     const Log& log);

}  // namespace asterias::app
