// edge/shared/commands/script_sources.h: the keyspace `default` stores scripts and functions. When
// a command runs one in another keyspace, the gateway asks `default` for the source to attach.
//
// 1. The commands of a connection go to the store in their order, also behind one that waits.
// 2. A library is asked for after the command has arrived, so FCALL runs the latest one.
// 3. A digest names its script for ever, so scripts are cached, and run while `default` is away.
//    Each is checked again when it is used a second later: SCRIPT FLUSH takes that long here.
// Threading: one shard.
#pragma once

#include <deque>
#include <map>

#include "edge/shared/context.h"
#include "facet/script/call.h"

namespace asterias::edge {

class ScriptSources {
public:
    explicit ScriptSources(Context& gateway) : gateway_(gateway) {}

    // If so, the caller may give the command to the store itself.
    bool lets_pass(const kv::Command& command) const {
        return held_.empty() && !kv::uses_scripts(command);
    }
    bool holds_any() const { return !held_.empty(); }
    // As execute::Strategy::execute().
    void execute(execute::Request&& request, execute::Completion&& done);

private:
    struct Held {
        execute::Request request;  // with the time that remained when it arrived
        execute::Completion done;
        Instant arrived;
        std::optional<kv::Reply> error{};  // of the question for its source
    };
    struct Cached {
        Bytes attachment;
        Instant checked;
    };
    using Name = std::pair<kv::NamedBy, Bytes>;

    // Attaches what is cached. Returns the commands in the request that still lack their source.
    std::vector<kv::Command*> prepare(execute::Request& request);
    void remember(const kv::Command& eval, execute::StreamId stream);
    bool attach_cached(kv::Command& call, execute::StreamId stream);
    void cache(const Bytes& digest, const kv::Reply& source);
    void advance(execute::StreamId stream);
    void ask(execute::StreamId stream, std::deque<Held>& queue);
    void on_sources(execute::StreamId stream, size_t served, const std::vector<Name>& names,
                    const kv::Reply& sources);
    void send(kv::Command command, execute::StreamId stream, execute::Completion done);

    Context& gateway_;
    std::map<execute::StreamId, std::deque<Held>> held_;  // the first of each waits for a source
    std::map<Bytes, Cached> cache_;                       // by scope and digest
    size_t cached_bytes_ = 0;
    Anchor<ScriptSources> anchor_{*this};
};

}  // namespace asterias::edge
