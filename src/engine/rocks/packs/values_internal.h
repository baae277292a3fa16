// engine/rocks/packs/values_internal.h: the values in packs by their names (port/values.h).
// 1. A mended value goes into a new place, because the old one may lie on a bad sector. A snapshot
//    that has the old pointer finds the new one by the name.
// 2. A pack is not checked while a view has linked one of its values. Otherwise a value whose row
//    is deleted before the install would be freed, although the install brings the row back.
// 3. examine() stores the list of damaged values, so that a restart does not hide them.
// Threading: any thread.
#pragma once

#include "engine/rocks/packs/mover_internal.h"
#include "port/values.h"

namespace asterias::engine::packs {

class Values final : public port::ValueStore {
public:
    // `store` outlives this object.
    explicit Values(Store& store);
    // Call this before the tables close.
    void stop_moving() { mover_.reset(); }

    // As Store::value_of(), for a reader that may wait. Errors: Unavailable, those of the tables.
    Result<Bytes> value_of(std::string_view key, const Bytes& stored, ByteRange part);

    std::shared_ptr<port::NamedView> view() override;
    void with_damaged(const std::function<void(port::DamagedValues&)>& visit) override;
    bool was_incomplete() const override { return store_.files.places.is_incomplete(); }
    uint64_t losses() const override { return store_.files.places.losses(); }
    void use_disks(const std::vector<std::string>& paths) override { mover_->use(paths); }
    std::vector<port::ValueDisk> disks() override { return mover_->report(); }
    Result<void> drop_spares(const port::Span& span) override;
    Result<port::NamedRow> read(const port::NamedRow& name) override;
    void examine() override;
    Result<void> mend(const std::vector<port::KeyValue>& values) override;
    Result<void> release(const port::NamedRows& names) override;
    Result<port::NamedRows> prepare(const port::Span& span, const port::NamedRows& names) override;
    Result<void> add_spares(const std::vector<port::KeyValue>& values) override;

private:
    class View;
    struct Unstored {
        Bytes key, fingerprint, value;
    };

    Result<port::NamedRow> name_of(const Bytes& key, const Bytes& stored);
    // These return what the tables hold for the name, or nothing.
    Result<std::optional<Bytes>> present(const port::NamedRow& name, port::EngineSnapshot& rows);
    Result<std::optional<Bytes>> spare(const port::NamedRow& name, port::EngineSnapshot& rows);
    Error note_damage(const Bytes& key, const Pointer& pointer, const Error& cause);
    std::optional<Bytes> unstored(const port::NamedRow& name);
    // If the value's pack has left the directory, lists the value as damaged and returns true.
    bool note_unlinked(std::string_view key, const Bytes& stored);
    // Lists the damaged values of the pack. With `empties`, the others move into a new pack.
    Result<void> examine(uint64_t pack, bool empties = false);
    void store_damaged();
    Result<void> store_anew(const std::vector<port::KeyValue>& values);
    std::string stream_for(const std::vector<port::KeyValue>& values) const;

    Store& store_;
    std::mutex appending_;  // appends at the same time would each begin a pack

    std::mutex storing_;
    Bytes stored_damaged_;  // guarded by storing_

    std::mutex mutex_;
    port::DamagedValues damaged_;
    std::map<uint64_t, uint32_t> faults_;  // by pack, since it was last examined
    std::deque<Unstored> unstored_;        // mended values that the disk did not take
    size_t unstored_bytes_ = 0;

    std::unique_ptr<Mover> mover_;
};

}  // namespace asterias::engine::packs
