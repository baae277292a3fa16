// core/store/command.h: a command on keys, as data. A door translates its protocol into a Command,
// and the Reply back. The code between the two does not know the protocol.
// Include this file only to make, keep or route a command. The code that evaluates a command reads
// a CommandView, and op.h declares the type for headers that only pass it on.
#pragma once

#include "core/store/facet.h"
#include "core/store/op.h"
#include "core/store/reply/reply.h"

namespace asterias::kv {

struct Command {
    Op op = Op::Get;
    Facet facet = Facet::None;  // if set, it chooses the keyspace; only gateways know it
    uint16_t flags = 0;
    uint16_t database = 0;
    KeyspaceId keyspace;
    int64_t number = 0;
    int64_t number2 = 0;
    std::vector<Bytes> keys;    // user keys
    std::vector<Bytes> values;  // as traits() says
    ClientRequest request;
    // Of what spans(): the catalogue of keyspaces that it goes by; to execute(): one that is older
    // will not do.
    uint64_t generation = 0;
    // Of Batch: no batches, and without keyspace and client of their own. Which databases they name
    // is theirs.
    std::vector<Command> batch;
    // "TRACE-SPAN" in the digits of traceparent, if the leader is to log its part; else empty.
    Bytes trace{};
    // A token and the name of its lock (fence.h), or empty. Such a command counts as a write.
    Bytes fence{};

    bool operator==(const Command&) const = default;
    operator CommandView() const {
        return {op, flags, database, number, number2, keys, values, *this};
    }
    // May it change state by itself? (A read that meets a passed deadline also does, see evaluate.)
    bool is_write() const;
    bool grows() const;  // as in traits
    // Deletes all keys of a keyspace, or a batch that does; a batch may name no key then.
    bool flushes() const;
    // On all keys of a keyspace: Flush, and the reads of all keys.
    bool on_all_keys() const;
    // That, or a batch that flushes.
    bool spans() const { return on_all_keys() || flushes(); }
    // Addresses a group as a whole, whichever keys it serves. Never part of a batch.
    bool for_group() const { return op == Op::Boundary || op >= Op::Backup; }
    // Of a transaction over groups.
    bool is_step() const { return op >= Op::Step || (op == Op::Batch && !values.empty()); }
    // It goes to the keyspace of a facet, or a command of its batch does.
    bool has_facet() const;
    // Of a batch too. nullptr: it names none.
    const Bytes* first_key() const;
    // Keys, of a batch those of all its commands.
    template <typename Visit>
    void for_each_key(Visit visit) const {
        for (const auto& key : keys)
            visit(key);
        for (const auto& command : batch)
            command.for_each_key(visit);
    }
};

// The format is in docs/internals/formats/rpc.md.
void encode(wire::Writer& out, const Command& command);
// The reader turns failed on bad bytes.
Command decode_command(wire::Reader& in, int depth = 0);

}  // namespace asterias::kv
