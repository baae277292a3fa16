// The twin of the packs: values by name (port/values.h). A row that lacks its value holds a mark
// and the fingerprint, and the spares are rows behind all others.
#include "engine/mem/store_internal.h"

namespace asterias::engine {
namespace {

using port::KeyValue;
using port::NamedRow;
using port::NamedRows;
using Form = NamedRow::Form;

constexpr std::string_view kLacking = "\xff\xfe lacks the value ";
constexpr std::string_view kSpares = "\xff\xffs";

Bytes lacking(const NamedRow& name) {
    return Bytes::copy(std::string(kLacking) + name.value.str());
}
Bytes spare_key(const Bytes& key) { return Bytes::copy(std::string(kSpares) + key.str()); }

NamedRow name_of(const MemStore& store, const Bytes& key, const Bytes& stored) {
    if (stored.view().starts_with(kLacking))
        return {key, stored.suffix(kLacking.size()), Form::Damaged};
    if (!is_named(store, key.view(), stored)) return {key, stored};
    NamedRow name{key, port::fingerprint_of(stored.view()), Form::Named};
    if (store.unreadable.has(key, name.value)) name.form = Form::Damaged;
    return name;
}

// Returns what the row `at` holds, if that has the name.
std::optional<Bytes> stored_for(const MemStore& store, const Bytes& at, const NamedRow& name) {
    const auto row = store.map().find(at);
    if (row == store.map().end() || name_of(store, name.key, row->second.bytes).value != name.value)
        return std::nullopt;
    return row->second.bytes;
}

class MemNamedView final : public port::NamedView {
public:
    MemNamedView(std::shared_ptr<MemStore> store, std::unique_ptr<port::EngineSnapshot> rows)
        : store_(std::move(store)), rows_(std::move(rows)) {}

    Result<port::NamedPage> list(const port::Span& span, port::ScanLimit limit) override {
        const auto stored = TRY(rows_->scan(span.from.view(), span.to.view(), limit));
        port::NamedPage page{{}, span.to};
        if (limit.reached_by(stored)) page.end = Bytes::copy(stored.back().key.str() + '\0');
        for (const auto& [key, value] : stored)
            page.rows.push_back(name_of(*store_, key, value));
        return page;
    }
    // An install clears the store's damage, so a damaged value becomes one that is lacking.
    Result<std::vector<KeyValue>> link(const NamedRows& rows) override {
        std::vector<KeyValue> content;
        for (const NamedRow& row : rows) {
            auto stored =
                row.form == Form::Plain ? row.value : stored_for(*store_, spare_key(row.key), row);
            if (!stored && !store_->damaged(row.key.view()))
                stored = stored_for(*store_, row.key, row);
            content.push_back({row.key, stored ? *stored : lacking(row)});
        }
        return content;
    }

private:
    const std::shared_ptr<MemStore> store_;
    const std::unique_ptr<port::EngineSnapshot> rows_;
};

class MemValues final : public port::ValueStore {
public:
    MemValues(port::Engine& engine, std::shared_ptr<MemStore> store, Prng prng)
        : engine_(engine), store_(std::move(store)), prng_(prng) {}

    std::shared_ptr<port::NamedView> view() override {
        return std::make_shared<MemNamedView>(store_, stored_rows(store_, prng_.split()));
    }
    void with_damaged(const std::function<void(port::DamagedValues&)>& visit) override {
        visit(store_->unreadable);
    }
    bool was_incomplete() const override { return false; }
    Result<void> drop_spares(const port::Span& span) override {
        TRY(prepare(span, {}));
        return {};
    }

    Result<NamedRow> read(const NamedRow& name) override {
        const auto stored = stored_for(*store_, name.key, name);
        if (stored && !read_named(*store_, prng_, name.key, *stored))
            return NamedRow{name.key, name.value, Form::Damaged};
        store_->unreadable.forget(name.key, name.value);
        return stored ? NamedRow{name.key, *stored} : NamedRow{name.key, name.value, Form::Gone};
    }
    Result<void> mend(const std::vector<KeyValue>& values) override {
        for (const auto& [key, value] : values) {
            const NamedRow name = name_of(*store_, key, value);
            port::EngineBatch batch;
            if (stored_for(*store_, key, name)) batch.put(key, value);
            TRY(write(batch));
            store_->unreadable.forget(key, name.value);
        }
        return {};
    }

    Result<void> release(const NamedRows& names) override {
        port::EngineBatch batch;
        for (const NamedRow& name : names)
            if (stored_for(*store_, name.key, name)) batch.put(name.key, lacking(name));
        return write(batch);
    }
    Result<NamedRows> prepare(const port::Span& span, const NamedRows& names) override {
        port::EngineBatch unneeded;
        const auto end = store_->map().lower_bound(spare_key(span.to));
        for (auto row = store_->map().lower_bound(spare_key(span.from)); row != end; ++row)
            if (!has_name(names, row->first.view().substr(kSpares.size()),
                          port::fingerprint_of(row->second.bytes.view())))
                unneeded.del(row->first);
        TRY(write(unneeded));
        NamedRows wanted;
        for (const NamedRow& name : names) {
            const auto stored = stored_for(*store_, name.key, name);
            if ((!stored || name_of(*store_, name.key, *stored).form != Form::Named) &&
                !stored_for(*store_, spare_key(name.key), name))
                wanted.push_back(name);
        }
        return wanted;
    }
    Result<void> add_spares(const std::vector<KeyValue>& values) override {
        port::EngineBatch batch;
        for (const auto& [key, value] : values)
            batch.put(spare_key(key), value);
        return write(batch);
    }

private:
    Result<void> write(const port::EngineBatch& batch) {
        if (!batch.empty()) TRY(engine_.write(batch));
        return {};
    }

    port::Engine& engine_;
    const std::shared_ptr<MemStore> store_;
    Prng prng_;
};

}  // namespace

bool is_named(const MemStore& store, std::string_view key, const Bytes& stored) {
    return store.stream_of && stored.size() > kLacking.size() && !store.stream_of(key).empty();
}

Result<Bytes> read_named(MemStore& store, Prng& prng, const Bytes& key, const Bytes& stored) {
    const auto live = store.map().find(key);
    const bool is_live = live != store.map().end() && live->second.bytes == stored;
    if (is_live && store.faults.value_rots > 0 && store.flushed(live->second) &&
        prng.chance(store.faults.value_rots))
        store.set_damaged(key.view());
    if (!stored.view().starts_with(kLacking) && !(is_live && store.damaged(key.view())))
        return stored;
    const NamedRow name = name_of(store, key, stored);
    if (const auto mended = stored_for(store, key, name); mended && !is_live)
        return read_named(store, prng, key, *mended);
    ++store.counts.damaged_values;
    return std::unexpected(store.unreadable.note(key, name.value, "engine: a value is damaged"));
}

std::unique_ptr<port::ValueStore> make_values(port::Engine& engine, std::shared_ptr<MemStore> store,
                                              Prng prng) {
    return std::make_unique<MemValues>(engine, std::move(store), prng);
}

}  // namespace asterias::engine
