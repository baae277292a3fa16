#include <algorithm>
#include <tuple>

#include "base/mutant.h"
#include "engine/rocks/packs/values_internal.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::engine::packs {
namespace {

using port::KeyValue;
using port::NamedRow;
using port::NamedRows;
using Form = NamedRow::Form;

constexpr uint32_t kFaultsOfBadPack = 3;
constexpr size_t kMissingPacksLogged = 100;
constexpr size_t kUnstoredBytesMax = kValueBytesMax;
constexpr port::ScanLimit kSparesOfStep{.entries = 4096};

Bytes fingerprint_in(const Pointer& pointer) {
    return port::fingerprint_of(pointer.extent.bytes, pointer.checksums.view());
}

Pointer pointer_to_nothing(const Bytes& fingerprint) {
    return {{kNoPack, 0, port::bytes_named_by(fingerprint)}, port::checksums_in(fingerprint)};
}

uint64_t bytes_in(const std::vector<KeyValue>& values) {
    uint64_t bytes = 0;
    for (const KeyValue& row : values)
        bytes += row.value.size();
    return bytes;
}

}  // namespace

class Values::View final : public port::NamedView {
public:
    explicit View(Values& values)
        : values_(values), store_(values.store_), rows_(store_.tables.engine.snapshot()) {}
    ~View() override {
        store_.with_packs([this](auto& packs) {
            for (const uint64_t pack : linked_)
                --packs.at(pack).links;
        });
        if (!linked_.empty()) store_.bell.ring();
    }

    Result<port::NamedPage> list(const port::Span& span, port::ScanLimit limit) override {
        const std::lock_guard lock(listing_);
        const auto stored = TRY(rows_->scan(span.from.view(), span.to.view(), limit));
        port::NamedPage page{{}, span.to};
        if (limit.reached_by(stored)) page.end = Bytes::copy(stored.back().key.str() + '\0');
        for (const auto& [key, value] : stored)
            page.rows.push_back(TRY(values_.name_of(key, value)));
        return page;
    }

    Result<std::vector<KeyValue>> link(const NamedRows& rows) override {
        TRY(store_.store_mark());
        const std::lock_guard no_check(store_.checking);
        const auto now = store_.tables.engine.snapshot();
        std::vector<KeyValue> content;
        content.reserve(rows.size());
        for (const NamedRow& row : rows)
            content.push_back(
                {row.key, row.form == Form::Plain ? row.value : TRY(link(row, *now))});
        return content;
    }

private:
    Result<Bytes> link(const NamedRow& name, port::EngineSnapshot& now) {
        auto stored = TRY(values_.spare(name, now));
        if (!stored) stored = TRY(values_.present(name, now));
        if (!stored) stored = store_.encode(pointer_to_nothing(name.value));
        if (!store_.is_pointer(stored->view())) return *stored;
        const uint64_t pack = TRY(decode_pointer(*stored)).extent.pack;
        if (pack != kNoPack && !MUTANT(engine_pack_freed_under_link) && linked_.insert(pack).second)
            store_.with_packs([pack](auto& packs) { ++packs[pack].links; });
        return *stored;
    }

    Values& values_;
    Store& store_;
    std::mutex listing_;
    const std::unique_ptr<port::EngineSnapshot> rows_;
    std::set<uint64_t> linked_;
};

std::shared_ptr<port::NamedView> Values::view() { return std::make_shared<View>(*this); }

// A large value in the tables gets a name too, because another replica may have it in a pack.
Result<NamedRow> Values::name_of(const Bytes& key, const Bytes& stored) {
    if (store_.is_for_pack(key, stored))
        return NamedRow{key, port::fingerprint_of(stored.view()), Form::Named};
    if (!store_.is_pointer(stored.view())) return NamedRow{key, stored};
    const Pointer pointer = TRY(decode_pointer(stored));
    NamedRow name{key, fingerprint_in(pointer), Form::Named};
    const std::lock_guard lock(mutex_);
    if (store_.is_missing(pointer.extent) || damaged_.has(key, name.value))
        name.form = Form::Damaged;
    return name;
}

Result<std::optional<Bytes>> Values::present(const NamedRow& name, port::EngineSnapshot& rows) {
    auto stored = TRY(rows.get(name.key.view()));
    if (!stored) return stored;
    const NamedRow own = TRY(name_of(name.key, *stored));
    if (own.form == Form::Plain || own.value != name.value) stored.reset();
    return stored;
}

Result<std::optional<Bytes>> Values::spare(const NamedRow& name, port::EngineSnapshot& rows) {
    auto stored = TRY(rows.get(spare_key(name.key.view()).view()));
    if (!stored) return stored;
    const Pointer pointer = TRY(decode_pointer(*stored));
    if (store_.is_missing(pointer.extent) || fingerprint_in(pointer) != name.value) stored.reset();
    return stored;
}

// --- damage --------------------------------------------------------------------------------------

Values::Values(Store& store) : store_(store) {
    const auto now = store_.tables.engine.snapshot();
    stored_damaged_ = now->get(kDamagedKey).value_or(std::nullopt).value_or(Bytes());
    for (wire::Reader in(stored_damaged_); in.ok() && !in.at_end();) {
        const NamedRow name{in.bytes(), in.bytes(), Form::Named};
        if (in.ok() && present(name, *now).value_or(std::nullopt))
            damaged_.note(name.key, name.value, "");
    }
    mover_ = std::make_unique<Mover>(store,
                                     [this](uint64_t pack) { std::ignore = examine(pack, true); });
    for (const uint64_t pack : store.files.places.missing(kMissingPacksLogged))
        if (store.options.log)
            store.options.log->warn(store.files.path_of(pack) + " is missing or too short");
}

void Values::store_damaged() {
    const std::lock_guard lock(storing_);
    wire::Writer list;
    with_damaged([&list](const port::DamagedValues& all) {
        for (const NamedRow& name : all.within({{}, Bytes::literal(kOwnKeys)}, SIZE_MAX))
            list.bytes(name.key).bytes(name.value);
    });
    Bytes names = list.take();
    if (names == stored_damaged_) return;
    port::EngineBatch row;
    if (names.empty())
        row.del(Bytes::literal(kDamagedKey));
    else
        row.put(Bytes::literal(kDamagedKey), names);
    if (!store_.tables.engine.write(row)) return;
    stored_damaged_ = std::move(names);
    store_.tables.engine.request_flush();
}

void Values::with_damaged(const std::function<void(port::DamagedValues&)>& visit) {
    const std::lock_guard lock(mutex_);
    visit(damaged_);
}

Error Values::note_damage(const Bytes& key, const Pointer& pointer, const Error& cause) {
    const uint64_t pack = pointer.extent.pack;
    store_.close(pack);
    Bytes fingerprint = fingerprint_in(pointer);
    const std::lock_guard lock(mutex_);
    const bool is_new = !store_.is_missing(pointer.extent) && !damaged_.has(key, fingerprint);
    if (is_new && ++faults_[pack] <= kFaultsOfBadPack && store_.options.log)
        store_.options.log->warn(cause.context);
    return damaged_.note(key, std::move(fingerprint), cause.context);
}

bool Values::note_unlinked(std::string_view key, const Bytes& stored) {
    if (!store_.is_pointer(stored.view())) return false;
    const auto pointer = decode_pointer(stored);
    if (!pointer || !store_.files.is_unlinked(pointer->extent.pack)) return false;
    const std::string path = store_.files.path_of(pointer->extent.pack);
    note_damage(Bytes::copy(key), *pointer, {Errc::Corrupt, "engine: " + path + " was deleted"});
    const std::lock_guard lock(mutex_);
    faults_[pointer->extent.pack] = kFaultsOfBadPack;
    return true;
}

std::optional<Bytes> Values::unstored(const NamedRow& name) {
    const std::lock_guard lock(mutex_);
    for (const Unstored& kept : unstored_)
        if (kept.key == name.key && kept.fingerprint == name.value) return kept.value;
    return std::nullopt;
}

Result<Bytes> Values::value_of(std::string_view key, const Bytes& stored, ByteRange part) {
    auto value = store_.value_of(stored, part);
    if (value) {
        if (!value->empty()) note_unlinked(key, stored);
        return value;
    }
    const Pointer pointer = TRY(decode_pointer(stored));
    const NamedRow name{Bytes::copy(key), fingerprint_in(pointer), Form::Named};
    const Store::Pin pin(store_);
    const auto now = store_.tables.engine.snapshot();
    if (const auto moved = TRY(present(name, *now)); moved && *moved != stored)
        if (auto mended = store_.value_of(*moved, part)) return mended;
    Error error = note_damage(name.key, pointer, value.error());
    if (const auto kept = unstored(name)) return part.of(*kept);
    return std::unexpected(std::move(error));
}

// A value that only the memory or a deleted file has is stored now, and stays listed if that fails.
Result<NamedRow> Values::read(const NamedRow& name) {
    const Store::Pin pin(store_);
    const auto now = store_.tables.engine.snapshot();
    NamedRow found{name.key, name.value, Form::Gone};
    if (const auto stored = TRY(present(name, *now))) {
        const auto value = store_.value_of(*stored, {});
        if (!value) note_damage(name.key, TRY(decode_pointer(*stored)), value.error());
        const std::optional<Bytes> bytes = value ? *value : unstored(name);
        if (!bytes) return NamedRow{name.key, name.value, Form::Damaged};
        found = {name.key, *bytes};
        if (!value || note_unlinked(name.key.view(), *stored)) {
            std::ignore = store_anew({{name.key, *bytes}});
            return found;
        }
    }
    const std::lock_guard lock(mutex_);
    damaged_.forget(name.key, name.value);
    return found;
}

void Values::examine() {
    std::unique_lock lock(mutex_);
    const auto faults = faults_;
    lock.unlock();
    for (const auto& [pack, count] : faults) {
        if (count < kFaultsOfBadPack) continue;
        std::ignore = examine(pack);  // the scrub finds what this misses
        const std::lock_guard again(mutex_);
        faults_.erase(pack);
    }
    store_damaged();
}

Result<void> Values::examine(uint64_t pack, bool empties) {
    const Store::Pin pin(store_);
    const auto now = store_.tables.engine.snapshot();
    for (const KeyValue& row : TRY(now->scan(contents_key(pack, 0), contents_key(pack + 1, 0), {})))
        for (const Listed& listed : TRY(decode_contents(row)))
            if (const auto stored = TRY(store_.pointer_of(listed, *now)))
                if (value_of(listed.key, *stored, {}) && empties)
                    TRY(store_.move(std::vector<KeyValue>{{Bytes::copy(listed.key), *stored}}));
    return {};
}

std::string Values::stream_for(const std::vector<KeyValue>& values) const {
    return std::string(store_.options.rule.stream_of(values.front().key.view())) + " fetched";
}

Result<void> Values::store_anew(const std::vector<KeyValue>& values) {
    if (!store_.has_room_to_mend(bytes_in(values)))
        return fail(Errc::NoSpace, "engine: no room for repaired values");
    const std::lock_guard appending(appending_);
    const auto now = store_.tables.engine.snapshot();
    NamedRows names;
    std::vector<KeyValue> before, after;
    for (const KeyValue& row : values) {
        names.push_back({row.key, port::fingerprint_of(row.value.view()), Form::Named});
        const auto stored = TRY(present(names.back(), *now));
        if (!stored) continue;
        before.push_back({row.key, *stored});
        after.push_back(row);
    }
    if (!after.empty()) TRY(store_.rewrite(stream_for(after), before, after));
    const std::lock_guard lock(mutex_);
    for (const NamedRow& name : names)
        damaged_.forget(name.key, name.value);
    return {};
}

Result<void> Values::mend(const std::vector<KeyValue>& values) {
    Result<void> stored = store_anew(values);
    const std::lock_guard lock(mutex_);
    if (!stored)
        for (const auto& [key, value] : values) {
            unstored_.push_back({Bytes::copy(key.view()), port::fingerprint_of(value.view()),
                                 Bytes::copy(value.view())});
            unstored_bytes_ += value.size();
        }
    for (; unstored_bytes_ > kUnstoredBytesMax; unstored_.pop_front())
        unstored_bytes_ -= unstored_.front().value.size();
    return stored;
}

// --- snapshots -----------------------------------------------------------------------------------

Result<void> Values::release(const NamedRows& names) {
    const auto now = store_.tables.engine.snapshot();
    std::vector<KeyValue> before;
    std::vector<Bytes> after;
    for (const NamedRow& name : names) {
        const auto stored = TRY(present(name, *now));
        if (!stored || !store_.is_pointer(stored->view())) continue;
        before.push_back({name.key, *stored});
        after.push_back(store_.encode(pointer_to_nothing(name.value)));
    }
    TRY(store_.exchange(before, after, {}));
    return {};
}

// A large value in the tables is fetched again, because link() would hold many of them in memory.
Result<NamedRows> Values::prepare(const port::Span& span, const NamedRows& names) {
    const auto now = store_.tables.engine.snapshot();
    const Bytes end = spare_key(span.to.view());
    for (std::string from = spare_key(span.from.view()).str();;) {
        const auto spares = TRY(now->scan(from, end.view(), kSparesOfStep));
        port::EngineBatch unneeded;
        for (const auto& [key, stored] : spares)
            if (!has_name(names, key.view().substr(kSpareKeys.size()),
                          fingerprint_in(TRY(decode_pointer(stored)))))
                unneeded.del(key);
        if (!unneeded.empty()) TRY(store_.write(unneeded, false));
        if (!kSparesOfStep.reached_by(spares)) break;
        from = spares.back().key.str() + '\0';
    }
    NamedRows lacking;
    for (const NamedRow& name : names) {
        const auto stored = TRY(present(name, *now));
        const bool is_here = stored && store_.is_pointer(stored->view()) &&
                             TRY(name_of(name.key, *stored)).form == Form::Named;
        if (!is_here && !TRY(spare(name, *now))) lacking.push_back(name);
    }
    return lacking;
}

Result<void> Values::add_spares(const std::vector<KeyValue>& values) {
    const std::lock_guard appending(appending_);
    TRY(store_.check_room(bytes_in(values)));
    return store_.add_spares(stream_for(values), values);
}

// Range deletions slow down reads, so none is written for nothing.
Result<void> Values::drop_spares(const port::Span& span) {
    const Bytes from = spare_key(span.from.view()), to = spare_key(span.to.view());
    const auto first =
        store_.tables.engine.try_scan(from.view(), to.view(), {.entries = 1}, port::Direction::Up);
    if (const auto* rows = std::get_if<std::vector<KeyValue>>(&first); rows && rows->empty())
        return {};
    port::EngineBatch batch;
    batch.del_range(from, to);
    TRY(store_.write(batch, false));
    return {};
}

}  // namespace asterias::engine::packs
