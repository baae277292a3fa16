// core/store/run.h: one command being evaluated, inside this room: what each key holds, and
// what becomes of it. evaluate.cc has the table of who does what.
#pragma once

#include "core/store/evaluation.h"

namespace asterias::kv {

// What the commands of a batch may spend together.
struct Allowance {
    size_t lcs_cells = kLcsCellsMax;
    uint64_t expired = 0;      // keys found past their deadline
    size_t fields = 512;       // past their deadline, that may still be deleted
    uint16_t collections = 0;  // that were made
};

inline constexpr std::string_view kWrongType =
    "WRONGTYPE Operation against a key holding the wrong kind of value";

class Run {
public:
    // `keyspace` is that of the whole; what is passed by reference outlives it. `elements`: those
    // of collections, with what is to become of them.
    Run(const Command& command, KeyspaceId keyspace, const std::vector<Bytes>& read_keys,
        const std::vector<const Record*>& records, const Context& evaluated_in, Allowance& left,
        Layer& element_records)
        : c(command),
          keys(read_keys),
          context(evaluated_in),
          allowance(left),
          elements(element_records),
          keyspace_(keyspace),
          records_(records) {}

    // The engine key of c.keys[i], also where nothing was read.
    Bytes key(size_t i) const;

    // The live record of keys[i]; nullptr: none. A passed deadline becomes a deletion in the log,
    // decided here once.
    const Record* live(size_t i);
    const Record* stored(size_t i) const { return records_[i]; }  // live or not
    bool is_past(const Record& record) const;                     // its deadline
    // A live record holds anything else than that.
    bool has_other_type(Type type) const;
    // Writes the record, with the time and the revision of this command.
    void put(Bytes key, Record record);
    // Writes the record of keys[i] again, with another deadline.
    void set_expiry(size_t i, int64_t expiry_ms);
    void remove(size_t i) { writes.push_back({keys[i], {}}); }
    void remove_range(Bytes from, Bytes to) {
        writes.push_back({std::move(from), {}, std::move(to)});
    }
    KeyspaceId keyspace() const { return keyspace_; }
    // The absolute deadline that the command asks for; false if it cannot be represented.
    bool deadline(int64_t& at) const;
    // For a collection whose elements are to be records of their own.
    Bytes new_collection_id() {
        return collection_id(context.group, context.revision, allowance.collections++);
    }
    // Once, behind the command's function: what an error would have done to elements is forgotten,
    // and collections that have lost their key become garbage. A record that the cluster may not
    // write yet turns the reply into an error.
    void finish(Reply& reply);
    void note_garbage();

    const Command& c;
    const std::vector<Bytes>& keys;  // engine keys, of keys_read()
    const Context& context;
    Allowance& allowance;
    Layer& elements;
    std::vector<Write> writes;  // of the records of keys, and ranges

private:
    bool is_released() const;

    const KeyspaceId keyspace_;
    const std::vector<const Record*>& records_;
};

// OBJECT ENCODING tells what is in no longer value.
inline constexpr size_t kEmbeddedMost = 44;
// The bytes of a value that GetRange is about.
Part range_of(const Command& command, uint64_t value_bytes);
// Redis' string2ll: the canonical decimal form and nothing else.
bool parse_integer(std::string_view text, int64_t& out);
// What strtold takes as a whole, without blanks before it; also "0x10", "1e3" and "inf", not "nan".
bool parse_float(std::string_view text, long double& out);
// Seventeen digits behind the point, without the zeros at the end.
Bytes float_text(long double value);

// For the commands of data types, which parse their own arguments.
inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kNotInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kNotFloat = "ERR value is not a valid float";
inline constexpr std::string_view kOverflow = "ERR increment or decrement would overflow";
inline constexpr std::string_view kNoNumber = "ERR increment would produce NaN or Infinity";
inline constexpr std::string_view kOutOfRange = "ERR value is out of range";
// `lower` in any case.
bool is_word(const Bytes& argument, std::string_view lower);
Reply error_of(std::string_view text);
Reply wrong_arity(const Run& run);
// What is wrong with the timeout of a command that blocks, or nothing. Only its caller waits.
std::optional<Reply> timeout_error(const Bytes& argument);
// The argument is the name of a field or member that is too long to be part of a key.
bool is_too_long(const Bytes& name);
inline constexpr std::string_view kNameTooLong =
    "ERR the name of a field or member is longer than 65536 bytes (member-bytes-max)";

// The error text of a deadline that cannot be.
Reply invalid_expire(const Command& command);

// strings.cc
Reply get(Run& run);
Reply set(Run& run);
Reply get_del(Run& run);
Reply get_ex(Run& run);
Reply mget(Run& run);
Reply mset(Run& run);
Reply mset_nx(Run& run);
Reply str_len(Run& run);
Reply append(Run& run);
Reply set_range(Run& run);
Reply get_range(Run& run);
// counters.cc
Reply incr_by(Run& run);
Reply incr_by_float(Run& run);
// expiry.cc
Reply ttl(Run& run);
Reply expire_at(Run& run);
Reply persist(Run& run);
// keys.cc
Reply del(Run& run);
Reply exists(Run& run);
Reply type(Run& run);
Reply rename(Run& run);
Reply copy(Run& run);
Reply object(Run& run);
Reply version(Run& run);
// span.cc
Reply flush(Run& run);
// lcs.cc
Reply lcs(Run& run);

}  // namespace asterias::kv
