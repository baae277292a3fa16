// facet/job/store.h: the collection of the keyspace @jobs during one command.
// 1. Jobs and hosts are read once, changed in place, and written by finish().
// 2. The leader keeps one lease, which expires and calls the store when the first job is due.
#pragma once

#include <map>
#include <set>

#include "core/collection/facet_store.h"
#include "facet/job/records.h"

namespace asterias::job {

inline constexpr std::string_view kTimerLease = "timer";

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& evaluation);
    // Writes the changes. Call it last.
    void finish();

    // exists() is true once any job has been started in this keyspace.
    using FacetStore::exists;
    int64_t now() const { return run().context.now_ms; }
    // Returns a number based on the commit time, so none is reused after a drop or a restore.
    uint64_t new_number();

    // Returns null if there is no such job. The pointer is valid until forget() or the Store's end.
    Program* program(const std::string& name);
    // Requires: program() has found no job of this name.
    Program& add(Program program);
    // Requires: the job has ended.
    void forget(Program& program);
    // Returns the hosts, keyed by session.
    std::map<uint64_t, Host>& hosts();

    void set_due(Program& program, int64_t at_ms);  // an `at_ms` of 0 means never
    std::vector<std::string> due_programs(size_t limit);
    void set_waiting(Program& program, bool is_waiting);
    void ring(std::string notification_key) {
        notification_keys_.insert(std::move(notification_key));
    }

    Head head;

private:
    void write_hosts();
    void arm_timer();

    kv::RecordCache<Program> programs_;
    std::optional<std::map<uint64_t, Host>> hosts_;
    std::map<uint64_t, Bytes> stored_hosts_;
    std::set<std::string> notification_keys_;
};

}  // namespace asterias::job
