// facet/topic/reading.h: fetches, and the search by time. Neither changes anything.
#pragma once

#include "facet/topic/log.h"

namespace asterias::topic {

Fetched fetch(Logs& logs, const Fetch& request);
Positions look(Logs& logs, const Look& request);

}  // namespace asterias::topic
