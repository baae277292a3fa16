// facet/script/script_run.h: the commands that one script calls. Those on keys are steps of its
// Sequence, like the commands of a transaction. The others are answered here.
#pragma once

#include "facet/script/budget.h"

namespace asterias::kv {

class ScriptRun final : public TimedHost {
public:
    explicit ScriptRun(const Run& run)
        : TimedHost(run, "script"), keyspace(run.keyspace()), database(run.c.database) {}

    Reply call(const resp::Request& words) override;
    std::optional<bool> may_call(const resp::Request& words) override;

    const KeyspaceId keyspace;
    uint16_t database;  // SELECT changes it only for this script
    bool reads_only = false;

private:
    Reply call_on_keys(const resp::CommandSpec& spec, const resp::Request& words);
    Reply call_other(const resp::CommandSpec& spec, const resp::Request& words);
    Reply flush(const resp::CommandSpec& spec, const resp::Request& words);
    Reply publish(const resp::CommandSpec& spec, const resp::Request& words);
    Reply select(const Bytes& number);
    Reply time() const;
};

// DBSIZE, KEYS, RANDOMKEY and SCAN, over the keys of the script's keyspace.
Reply read_all_keys(ScriptRun& script, const resp::CommandSpec& spec, const resp::Request& words);

}  // namespace asterias::kv
