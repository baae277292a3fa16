// Writes of strings that depend on a condition: SET with IFEQ and its kin, DELEX and MSETEX. DIGEST
// returns what IFDEQ and IFDNE compare.
#include "facet/string/text.h"
#include "proto/resp/arguments.h"
#include "wire/xxh3/xxh3.h"

namespace asterias::kv {
namespace {

constexpr size_t kDigestDigits = 16;
constexpr std::string_view kBadDigest = "ERR must be exactly 16 hexadecimal characters";

std::string digest_of_text(Run& run, const Record& record) {
    return xxh3::hex64(read_text(run, 0, record).view());
}

class Comparison {
public:
    Comparison(const Bytes& word, const Bytes& operand)
        : operand_(operand),
          by_digest_(is_word(word, "ifdeq") || is_word(word, "ifdne")),
          wants_equal_(is_word(word, "ifeq") || is_word(word, "ifdeq")),
          is_known_(by_digest_ || wants_equal_ || is_word(word, "ifne")) {}

    bool is_known() const { return is_known_; }
    bool has_bad_digest() const { return by_digest_ && operand_.size() != kDigestDigits; }
    // `record` is the string at the first key, or null if the key is absent.
    bool holds(Run& run, const Record* record) const {
        return (record && is_equal(run, *record)) == wants_equal_;
    }

private:
    bool is_equal(Run& run, const Record& record) const {
        if (by_digest_) return is_word(operand_, digest_of_text(run, record));
        return text_size(record) == operand_.size() && read_text(run, 0, record) == operand_;
    }

    const Bytes& operand_;
    const bool by_digest_, wants_equal_, is_known_;
};

// Returns the deadline that the flags and the last value ask for, 0 for none, or nullopt if it
// cannot be represented.
std::optional<int64_t> asked_deadline(const Run& run) {
    if (!(run.c.flags & flag::kExpire)) return 0;
    const int64_t from_ms = run.c.flags & flag::kRelative ? run.context.now_ms : 0;
    int64_t at_ms = 0;
    if (!parse_integer(run.c.values.back().view(), at_ms) ||
        __builtin_add_overflow(at_ms, from_ms, &at_ms) || at_ms <= 0)
        return std::nullopt;
    return at_ms;
}

void note_set(Run& run, size_t key) {
    run.notify(key, "set");
    if (run.c.flags & flag::kExpire) run.notify(key, "expire");
}

}  // namespace

// The values are the string, the word of the comparison, its operand, and the time.
Reply set_if(Run& run) {
    const auto deadline_ms = asked_deadline(run);
    if (!deadline_ms) return error_of(resp::invalid_expire_time("set").text);
    const Record* old = run.live(0);
    if (old && old->type != Type::String) return Reply::error(kWrongType);
    const Comparison comparison(run.c.values[1], run.c.values[2]);
    if (old && comparison.has_bad_digest()) return Reply::error(kBadDigest);
    const bool gets = run.c.flags & flag::kGet;
    Reply before = old && gets ? Reply::bulk(read_text(run, 0, *old)) : Reply::nil();
    if (!comparison.holds(run, old)) return before;
    const bool keeps = old && run.c.flags & flag::kKeepTtl;
    put_text(run, 0, old, run.c.values[0], keeps ? old->expiry_ms : *deadline_ms);
    note_set(run, 0);
    return gets ? std::move(before) : Reply::ok();
}

Reply delex(Run& run) {
    const auto& values = run.c.values;
    if (!values.empty() && values.size() != 2) return wrong_arity(run);
    const Record* record = run.live(0);
    if (!record) return Reply::number(0);
    if (!values.empty()) {
        if (record->type != Type::String)
            return Reply::error("ERR Key should be of string type if conditions are specified");
        const Comparison comparison(values[0], values[1]);
        if (!comparison.is_known())
            return Reply::error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
        if (comparison.has_bad_digest()) return Reply::error(kBadDigest);
        if (!comparison.holds(run, record)) return Reply::number(0);
    }
    run.remove(0);
    run.notify(0, "del");
    return Reply::number(1);
}

Reply string_digest(Run& run) {
    const Record* record = run.live(0);
    if (!record) return Reply::nil();
    if (record->type != Type::String) return Reply::error(kWrongType);
    return Reply::bulk(Bytes::copy(digest_of_text(run, *record)));
}

// The values are one string for each key, and the time.
Reply msetex(Run& run) {
    if (run.c.values.size() != run.keys.size() + 1) return Reply::error(kSyntaxError);
    const auto deadline_ms = asked_deadline(run);
    if (!deadline_ms) return error_of(resp::invalid_expire_time("msetex").text);
    std::vector<int64_t> deadlines(run.keys.size(), *deadline_ms);
    for (size_t i = 0; i < run.keys.size(); ++i) {
        const Record* old = run.live(i);
        if (run.c.flags & (old ? flag::kNx : flag::kXx)) return Reply::number(0);
        if (old && run.c.flags & flag::kKeepTtl) deadlines[i] = old->expiry_ms;
    }
    for (size_t i = 0; i < run.keys.size(); ++i) {
        // A key may be named twice, so the pieces of its old string are not reused.
        put_text(run, i, nullptr, run.c.values[i], deadlines[i]);
        note_set(run, i);
    }
    return Reply::number(1);
}

}  // namespace asterias::kv
