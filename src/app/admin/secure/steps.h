// app/admin/secure/steps.h: what the command line does for `asterias secure`. Each step may be
// repeated, so a run that was interrupted is continued by the same command. A secret leaves this
// machine only over TLS. Each function returns the exit code. Threading: one thread.
#pragma once

#include "app/admin/invocation.h"

namespace asterias::app {

int run_secure(Invocation& call);
int run_replace_authority(Invocation& call);
void print_security(const json::Value& reply, const Arguments&);

}  // namespace asterias::app
