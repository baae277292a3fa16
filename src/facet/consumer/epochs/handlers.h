// facet/consumer/epochs/handlers.h: how the leader evaluates the calls of epochs/calls.h, and what
// the other calls need to know about the members of the consumer protocol.
#pragma once

#include "facet/consumer/epochs/calls.h"
#include "facet/consumer/store.h"

namespace asterias::consumer::epochs {

Answer<Pulse> beat(Store& store, Beat request);
Answer<Description> inspect(Store& store, const Inspect& request);
Answer<Settings> read_settings(Store& store, const ReadSettings& request);
Answer<Done> configure(Store& store, const Configure& request);
// Removes a member that has not given up its partitions within its rebalance timeout.
void on_deadline(Store& store, const std::string& group, const std::string& id);

// Checks that the sender is a member and names its current epoch. Another epoch is refused with
// StaleEpoch, or with IllegalGeneration if the member is classic.
Answer<Done> check_epoch(Store& store, const Sender& sender);

}  // namespace asterias::consumer::epochs
