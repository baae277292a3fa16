// facet/mqtt/sessions.h: the life of a session (MQTT 5, sections 3.1.2 and 4.1). Its expiry, the
// delay of its will, and work beyond the budget of one command are leases of the leader.
#pragma once

#include "facet/mqtt/store.h"

namespace asterias::mqtt {

MqttOutcome connect(Store& store, const Hold& by, const Step& step);
// Requires: a link owns the session. `farewell` is its Disconnect, or null if the link was lost.
void disconnect(Store& store, uint64_t session, const Step* farewell = nullptr);

// The following do nothing if their subject is gone.
void send_will(Store& store, uint64_t session);
void end_session(Store& store, uint64_t session);
// Ends an inbox, and deletes what belongs to it.
void sweep(Store& store, uint64_t session);
// Ends a holder, and disconnects its sessions.
void release(Store& store, uint64_t holder);

}  // namespace asterias::mqtt
