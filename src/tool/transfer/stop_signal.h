// tool/transfer/stop_signal.h: lets an import that follows its source end in order after Ctrl-C or
// SIGTERM. Threading: one thread.
#pragma once

namespace asterias::app {

// A second signal ends the process at once, which loses nothing.
void catch_first_stop_signal();
bool is_stop_asked();

}  // namespace asterias::app
