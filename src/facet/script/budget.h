// facet/script/budget.h: the part of lua::Host that every use of Lua has. It moves long work off
// the event loop, and ends it at script-timeout or SCRIPT KILL. All scripts of a transaction share
// that time.
#pragma once

#include "core/store/run.h"
#include "facet/script/host.h"

namespace asterias::kv {

// It runs no commands, which is enough to compile a script or to load a library.
class TimedHost : public lua::Host {
public:
    // `activity` names what has timed out. Requires: the first value of the command is its terms.
    TimedHost(const Run& run, std::string_view activity);
    virtual ~TimedHost() = default;

    lua::Allowed allowed() const final { return {host.memory_max, !host.is_on_loop}; }
    // Throws MustWait and Aborted.
    void spend(uint64_t work) final;
    Reply call(const resp::Request& words) override;
    std::optional<bool> may_call(const resp::Request&) override { return false; }
    void log(bool is_warning, std::string_view text) final;
    // The work depends on what is compiled already, so it would differ between repeated runs.
    uint64_t seed() final { return context.random + (host.reach ? 0 : host.work); }
    double seconds_used() const final;

    lua::Interpreter& interpreter(bool reads_only) const;

    const Context& context;
    ScriptHost& host;
    TranslateLimits limits;
    const uint16_t scope;  // as script_scope() returns it

private:
    const std::string_view activity_;
};

}  // namespace asterias::kv
