#include "facet/job/store.h"

#include "core/store/lease.h"
#include "facet/job/life.h"

namespace asterias::job {
namespace {

// The timer counts monotonic time, so it rechecks the wall clock at least this often.
constexpr int64_t kTimerMsMost = 60'000;
constexpr size_t kHostsMost = 4096, kDueNameAt = 9;

std::string due_key(int64_t at_ms, std::string_view name = {}) {
    return key_of(Table::Due, static_cast<uint64_t>(at_ms), name);
}

}  // namespace

Store::Store(kv::Run& evaluation) : FacetStore(evaluation) {
    head = members::decode<Head>(stored_head()).value();
    if (head.made_ms == 0) head.made_ms = now();
}

void Store::finish() {
    forget_oldest(*this);
    programs_.write_back(*this);
    if (hosts_) write_hosts();
    for (const std::string& notification_key : notification_keys_)
        kv::ring(run(), notification_key);
    arm_timer();
    if (exists()) store_head(members::encode(head));
}

void Store::write_hosts() {
    for (const auto& [session, stored] : stored_hosts_)
        if (!hosts_->contains(session)) remove(key_of(Table::Host, session));
    for (const auto& [session, host] : *hosts_)
        if (Bytes bytes = members::encode(host); bytes != stored_hosts_[session])
            put(key_of(Table::Host, session), std::move(bytes));
}

void Store::arm_timer() {
    if (head.dues == 0) return;
    const int64_t wanted_ms = std::min(head.due_from_ms, now() + kTimerMsMost);
    if (head.armed_ms != 0 && head.armed_ms <= wanted_ms) return;
    head.armed_ms = wanted_ms;
    kv::begin_lease(run(), kTimerLease, std::max<int64_t>(1, wanted_ms - now()));
}

uint64_t Store::new_number() {
    return head.last_number = std::max(head.last_number + 1, run().context.commit_time.value);
}

Program* Store::program(const std::string& name) {
    return programs_.find(*this, key_of(Table::Program, name));
}

Program& Store::add(Program program) {
    ++head.unfinished;
    std::optional<Program>& place = programs_.entries[key_of(Table::Program, program.name)].value;
    return place.emplace(std::move(program));
}

void Store::forget(Program& program) {
    for (uint64_t number = program.log.first; number < program.log.next; ++number)
        remove(key_of(Table::Log, program.serial, number));
    remove(key_of(Table::Ended, program.end_number));
    --head.ended;
    head.last_number = std::max(head.last_number, program.log.next);
    programs_.entries.at(key_of(Table::Program, program.name)).value.reset();
}

std::map<uint64_t, Host>& Store::hosts() {
    if (hosts_) return *hosts_;
    hosts_.emplace();
    for (const kv::Pair& pair : with_prefix(key_of(Table::Host), kHostsMost)) {
        const Host host = members::decode<Host>(pair.value).value();
        stored_hosts_[host.session] = pair.value;
        hosts_->emplace(host.session, host);
    }
    return *hosts_;
}

void Store::set_due(Program& program, int64_t at_ms) {
    if (program.due_ms == at_ms) return;
    if (const int64_t old_ms = std::exchange(program.due_ms, at_ms)) {
        --head.dues;
        remove(due_key(old_ms, program.name));
    }
    if (at_ms == 0) return;
    head.due_from_ms = head.dues++ == 0 ? at_ms : std::min(head.due_from_ms, at_ms);
    put_as(due_key(at_ms, program.name), static_cast<uint64_t>(at_ms));
}

std::vector<std::string> Store::due_programs(size_t limit) {
    std::vector<std::string> names;
    if (head.dues == 0 || head.due_from_ms > now()) return names;
    const size_t wanted = std::min<size_t>(limit + 1, head.dues);
    for (const kv::Pair& pair : range(due_key(head.due_from_ms), due_key(INT64_MAX), wanted)) {
        head.due_from_ms = static_cast<int64_t>(wire::Reader(pair.value).varint());
        if (head.due_from_ms > now() || names.size() == limit) break;
        names.emplace_back(pair.key.view().substr(kDueNameAt));
    }
    return names;
}

void Store::set_waiting(Program& program, bool is_waiting) {
    if (std::exchange(program.is_in_waiting, is_waiting) == is_waiting) return;
    const std::string key = key_of(Table::Waiting, program.serial);
    is_waiting ? ++head.waiting : --head.waiting;
    is_waiting ? put_as(key, Hold{program.name, program.demand.memory_bytes}) : remove(key);
}

}  // namespace asterias::job
