// client/tls/expired_authority.h: the way back into a cluster whose authority has expired.
// Threading: any thread.
#pragma once

namespace asterias::tls {

// The contexts that this run makes from now on do not mind that an authority of their `ca_file` has
// expired. They check everything else, also the dates of the node's own certificate.
void accept_expired_authority();

}  // namespace asterias::tls
