// tool/rabbitmq/entries.h: creates definitions in the cluster. Threading: one thread.
#pragma once

#include <map>

#include "facet/definitions/definitions.h"
#include "tool/transfer/transfer_link.h"
#include "wire/json/writer.h"

namespace asterias::app::from_rabbitmq {

struct Tally {
    std::map<std::string, uint64_t> created{};  // by kind
    uint64_t existing = 0;

    json::Object fields() const;
    // "Created 1 vhost, 0 exchanges, 2 queues, 2 bindings."
    std::string sentence() const;
};

// Sends the entries that have a command. If the cluster refuses an entry, the entry gets a reason.
// Errors: those of the link.
Result<> create_entries(Link& link, std::vector<definitions::Entry>& entries, Tally& tally);

// "queue 'jobs' in vhost 'shop': REASON", and the same as an object.
std::string line_about(const std::string& kind, const std::string& vhost, const std::string& name,
                       const std::string& reason);
json::Object object_about(const std::string& kind, const std::string& vhost,
                          const std::string& name, const std::string& reason);

}  // namespace asterias::app::from_rabbitmq
