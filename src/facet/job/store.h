// facet/job/store.h: the collection of the keyspace @jobs during one command.
// 1. Programs and hosts are read once, changed in place, and written by finish().
// 2. One lease of the leader calls the store when the first program is due.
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
    // Behind the last change.
    void finish();

    // A program was started in this keyspace at some time.
    using FacetStore::exists;
    int64_t now() const { return run().context.now_ms; }
    // It follows the time of the commit, so none is given again after a drop or a restore.
    uint64_t new_number();

    // Null if there is none. A program lasts until it is forgotten, or else as long as the store.
    Program* program(const std::string& name);
    // Requires: program() has found none of this name.
    Program& add(Program program);
    // Requires: it has ended.
    void forget(Program& program);
    // By session.
    std::map<uint64_t, Host>& hosts();

    void set_due(Program& program, int64_t at_ms);  // 0 is never
    std::vector<std::string> due_programs(size_t limit);
    void set_waiting(Program& program, bool is_waiting);
    void ring(std::string bell) { bells_.insert(std::move(bell)); }

    Head head;

private:
    void write_hosts();
    void arm_timer();

    kv::RecordCache<Program> programs_;
    std::optional<std::map<uint64_t, Host>> hosts_;
    std::map<uint64_t, Bytes> stored_hosts_;
    std::set<std::string> bells_;
};

}  // namespace asterias::job
