// tool/restore/outlook.h: what restored data will start, and what of it will expire at once, when
// the cluster is not paused. An item that cannot be decoded is left out. Threading: a value.
#pragma once

#include <map>

#include "client/operate.h"
#include "core/store/facet.h"
#include "core/store/items.h"
#include "facet/topic/records.h"
#include "wire/json/writer.h"

namespace asterias::app {

class Outlook {
public:
    explicit Outlook(int64_t now_ms) : now_ms_(now_ms) {}

    // The items of this keyspace follow, in the order of a backup.
    void begin(const std::string& keyspace);
    void note(const kv::Item& item);
    // False if the rest of the keyspace is the bytes of files or records, which tell nothing.
    bool needs_more() const { return needs_more_; }

    bool is_empty() const { return starting_.empty() && expiring_.empty(); }
    // `when` begins each heading, as in "after the restore".
    void tell(const Caller& caller, const std::string& when) const;
    // Adds the members `starts` and `expires`.
    void add_to(json::Object& document) const;

private:
    using Counts = std::map<std::string, uint64_t>;  // by name; 0 if there is nothing to count
    using Lists = std::map<std::string, Counts>;     // by kind

    void starts(const char* kind, std::string_view name, uint64_t count = 0);
    void expires(const char* kind, std::string_view name, uint64_t count = 1);
    void note_key(const kv::Item& item);
    void note_name(const kv::Item& item);
    void note_queue(const kv::Item& item);
    void note_log(const kv::Item& item);
    void note_bucket(const kv::Item& item);
    void note_mqtt(const kv::Item& item);
    void note_work(const kv::Item& item);

    int64_t now_ms_;
    Lists starting_, expiring_;
    // These belong to the present keyspace.
    std::string keyspace_;
    kv::Facet facet_ = kv::Facet::None;
    bool needs_more_ = true;
    int64_t queue_clock_ms_ = 0;
    std::map<uint64_t, std::string> queues_;
    std::map<uint64_t, topic::Definition> topics_;
};

}  // namespace asterias::app
