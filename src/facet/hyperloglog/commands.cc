// Commands on HyperLogLogs (hyperloglog.c of Redis 7.0).
#include <expected>

#include "facet/hyperloglog/sketch.h"
#include "facet/string/text.h"

namespace asterias::kv {
namespace {

using hll::Sketch;

constexpr std::string_view kNoSketch = "WRONGTYPE Key is not a valid HyperLogLog string value.";
constexpr std::string_view kDamagedSketch = "INVALIDOBJ Corrupted HLL object detected";

// The HyperLogLog at a key, which is empty if the key is absent.
struct KeySketch {
    const Record* record = nullptr;
    Sketch sketch;

    // The error is the text of a reply.
    static std::expected<KeySketch, std::string_view> read(Run& run, size_t key) {
        const Record* record = run.live(key);
        if (!record) return KeySketch();
        if (record->type != Type::String) return std::unexpected(kWrongType);
        const Bytes text = read_text(run, key, *record, {0, hll::kSketchBytesMost});
        auto sketch = Sketch::open(text.view());
        if (!sketch) return std::unexpected(kNoSketch);
        if (text.size() < text_size(*record)) return std::unexpected(kDamagedSketch);
        return KeySketch{record, std::move(*sketch)};
    }

    // A change of a sparse sketch goes through its runs.
    Sketch::Change raise(Run& run, hll::Observation seen) {
        if (!sketch.is_dense()) run.elements.expect(sketch.text().size());
        return sketch.raise(seen);
    }

    // Requires: it was read from the first key.
    void store(Run& run) const {
        put_text(run, 0, record, Bytes::copy(sketch.text()), record ? record->expiry_ms : 0);
    }
};

// The registers of several sketches together.
struct Union {
    hll::Registers registers{};
    bool has_dense = false;

    // Returns the text of an error, or nothing.
    std::optional<std::string_view> add(Run& run,
                                        const std::expected<KeySketch, std::string_view>& one) {
        if (!one) return one.error();
        if (!one->record) return std::nullopt;
        run.elements.expect(hll::kRegisters);
        has_dense |= one->sketch.is_dense();
        if (!one->sketch.merge_into(registers)) return kDamagedSketch;
        return std::nullopt;
    }
};

Reply registers_of(const Sketch& dense) {
    hll::Registers registers{};
    dense.merge_into(registers);
    Reply reply = Reply::list();
    reply.items.reserve(registers.size());
    for (const uint8_t rank : registers)
        reply.items.push_back(Reply::number(rank));
    return reply;
}

}  // namespace

Reply pfadd(Run& run) {
    auto target = KeySketch::read(run, 0);
    if (!target) return Reply::error(target.error());
    bool changed = !target->record;
    for (const Bytes& element : run.c.values) {
        run.elements.expect(element.size());
        const Sketch::Change change = target->raise(run, hll::observe(element.view()));
        if (change == Sketch::Change::Damaged) return Reply::error(kDamagedSketch);
        changed |= change == Sketch::Change::Raised;
    }
    if (changed) {
        target->sketch.forget_count();
        target->store(run);
    }
    return Reply::number(changed);
}

Reply pfcount(Run& run) {
    Union all;
    for (size_t key = 0; key < run.keys.size(); ++key) {
        const auto one = KeySketch::read(run, key);
        if (one && run.keys.size() == 1)
            if (const auto count = one->sketch.stored_count()) return Reply::number(*count);
        if (const auto error = all.add(run, one)) return Reply::error(*error);
    }
    return Reply::number(hll::estimate(all.registers));
}

// The first key is the destination, and one of the sources.
Reply pfmerge(Run& run) {
    Union all;
    auto target = KeySketch::read(run, 0);
    if (const auto error = all.add(run, target)) return Reply::error(*error);
    const hll::Registers before = all.registers;
    for (size_t key = 1; key < run.keys.size(); ++key)
        if (const auto error = all.add(run, KeySketch::read(run, key))) return Reply::error(*error);
    if (all.has_dense) target->sketch.make_dense();
    for (size_t index = 0; index < hll::kRegisters; ++index)
        if (all.registers[index] > before[index]) target->raise(run, {index, all.registers[index]});
    target->sketch.forget_count();
    target->store(run);
    run.notify(0, "pfadd");
    return Reply::ok();
}

Reply pfdebug(Run& run) {
    auto target = KeySketch::read(run, 0);
    if (!target) return Reply::error(target.error());
    if (!target->record) return Reply::error("ERR The specified key does not exist");
    const Bytes& word = run.c.values[0];
    Sketch& sketch = target->sketch;
    const bool was_sparse = !sketch.is_dense();
    if (is_word(word, "encoding")) return Reply::status(was_sparse ? "sparse" : "dense");
    if (is_word(word, "decode"))
        return was_sparse ? Reply::bulk(Bytes::copy(sketch.described()))
                          : Reply::error("ERR HLL encoding is not sparse");
    if (!is_word(word, "todense") && !is_word(word, "getreg"))
        return Reply::error(
            "ERR Unknown PFDEBUG subcommand; use ENCODING, DECODE, GETREG or TODENSE");
    if (!sketch.make_dense()) return Reply::error(kDamagedSketch);
    if (was_sparse) target->store(run);
    return is_word(word, "todense") ? Reply::number(was_sparse) : registers_of(sketch);
}

}  // namespace asterias::kv
