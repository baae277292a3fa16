#include "core/catalogue/restore.h"

#include <algorithm>

#include "core/catalogue/catalogue.h"
#include "core/store/command.h"
#include "core/store/fence.h"
#include "core/store/items.h"
#include "core/store/request_result.h"
#include "core/store/span.h"

namespace asterias::catalogue {
namespace {

using What = RestoreStep::What;

std::unexpected<Error> malformed() { return fail(Errc::Corrupt, "this is no step of a restore"); }

std::unexpected<Error> partitions_change() {
    return fail(Errc::Conflict,
                "the partitions of this keyspace are changing. Wait until that is done "
                "(asterias keyspace list)");
}

Result<RestoreStep> decode_step(const Bytes& bytes) {
    wire::Reader in(bytes);
    RestoreStep step{static_cast<What>(in.u8()), in.bytes().str(), in.varint(), in.bytes()};
    if (!in.ok() || !in.at_end() || step.what < What::Look || step.what > What::Cancel ||
        step.label.size() > kLabelBytesMax || (step.label.empty() && step.what != What::Look))
        return malformed();
    return step;
}

struct Restorer {
    Boundary boundary;
    const Place place;
    const kv::Context& context;
    std::vector<kv::Write> writes{};
    uint16_t collections = 0;

    Result<> take(const RestoreStep& step) {
        Restoring& state = boundary.restoring;
        // The group of `default` still stores the scripts after its keys have moved to partitions.
        const bool is_moving = boundary.retired_at
                                   ? place.keyspace != kDefault
                                   : std::ranges::count(boundary.tracked, kAllKeys) > 0;
        if (step.what == What::Begin && is_moving) return partitions_change();
        if (step.what == What::Begin && step.items.view() == kClears) {
            if (step.label == state.label && state.position == 0)
                remove(kv::flushed_prefixes(place.keyspace, std::nullopt));
            return {};
        }
        if (step.what == What::Begin && !state) state.label = step.label;
        if (step.label != state.label) return {};
        if (step.what == What::Cancel) cancel();
        if (step.position != state.position) return {};
        const bool completes = step.what == What::Finish && state.sealed;
        if (state.position == 0 && (step.what == What::Load || completes)) TRY(forget_results());
        if (completes && kv::is_token(step.items.view()) && !boundary.retired_at)
            std::ranges::move(kv::begin_marks(place.keyspace, kv::era_of(step.items.view())),
                              std::back_inserter(writes));
        if (step.what == What::Seal) state.sealed = true;
        if (step.what == What::Finish) state = {};
        return step.what == What::Load ? load(step.items) : Result<>();
    }

    // Deletes the stored request results, because the restore undoes their writes.
    Result<> forget_results() {
        if (boundary.retired_at) return {};
        if (!boundary.tracked.empty())
            return fail(Errc::Conflict,
                        "keyspace " + boundary.tracked.front() +
                            " is being created. Wait until it serves (asterias keyspace list)");
        const Bytes all = kv::request_key(place.keyspace, "");
        writes.push_back({all, {}, kv::after_prefix(all)});
        return {};
    }

    void cancel() {
        // Before the first Load step, all keys were written by clients and must stay.
        if (std::exchange(boundary.restoring, {}).position == 0) return;
        remove(kv::flushed_prefixes(place.keyspace, std::nullopt));
        remove({kv::request_key(place.keyspace, "")});
    }

    void remove(const std::vector<Bytes>& prefixes) {
        for (const Bytes& prefix : prefixes)
            writes.push_back({prefix, {}, kv::after_prefix(prefix)});
    }

    Result<> load(const Bytes& encoded) {
        const auto items = TRY(kv::decode_items(encoded));
        if (items.size() > kLoadItemsMax) return malformed();
        for (const kv::Item& item : items) {
            if (!kv::is_loadable(item))
                return fail(Errc::Corrupt, "an item is forged or damaged; restore another backup");
            if (boundary.retired_at && item.space != kv::Space::Scripts) return partitions_change();
            if (item.space == kv::Space::Data) {
                TRY(load_key(item));
            } else if (item.space == kv::Space::Requests) {
                auto result = kv::decode_request_result(item.value);
                if (!result) return malformed();
                writes.push_back(
                    {kv::request_key(place.keyspace, item.key.view()), kv::encode(*result)});
            } else if (item.space == kv::Space::Scripts) {
                TRY(load_script(item));
            } else {
                std::string key = boundary.restoring.collection;
                if (key.empty()) return malformed();
                key[0] = static_cast<char>(item.space);
                writes.push_back({Bytes::copy(key.append(item.key.view())), item.value});
            }
        }
        boundary.restoring.position += items.size();
        return {};
    }

    // Only `default` stores scripts, so a restore under another name leaves them out.
    Result<> load_script(const kv::Item& item) {
        if (place.keyspace == kDefault)
            writes.push_back({kv::script_key(place.keyspace, item.key.view()), item.value});
        return {};
    }

    Result<> load_key(const kv::Item& item) {
        if (item.user_key().size() > kv::kKeyBytesMax)
            return fail(Errc::Limit, "a key is longer than key-bytes-max; choose a shorter name");
        if (boundary.fences(item.user_key(), item.database()) ||
            boundary.fences_database(item.database()))
            return fail(Errc::Conflict, "a key belongs to a keyspace that was created meanwhile");
        kv::Record record = TRY(kv::decode_record(item.value));
        record.commit_time = context.commit_time;
        record.version = context.revision;
        const Bytes key = kv::data_key(place.keyspace, item.database(), item.user_key());
        boundary.restoring.collection.clear();
        if (!kv::spread_id(record).empty()) {
            const Bytes id = kv::collection_id(place.group, context.revision, collections++);
            kv::set_spread_id(record, id.view());
            const Bytes root = kv::element_prefix(kv::Space::Elements, key, id.view());
            writes.push_back({root, kv::root_of(key)});
            boundary.restoring.collection = root.str();
        }
        writes.push_back({key, kv::encode(record)});
        return {};
    }
};

}  // namespace

Bytes encode(const RestoreStep& step) {
    wire::Writer out(step.items.size() + 2 * kLabelBytesMax);
    out.u8(static_cast<uint8_t>(step.what)).bytes(step.label).varint(step.position);
    return out.bytes(step.items).take();
}

bool needs_space(const kv::Command& command) {
    if (command.op == kv::Op::Boundary)
        return is_order(command, Order::What::Fill) || is_order(command, Order::What::Stage);
    if (command.op == kv::Op::Batch && command.number == kMayUseReserve) return false;
    if (command.op != kv::Op::Restore) return command.grows();
    const auto step = decode_step(command.values[0]);
    return step && (step->what == What::Begin || step->what == What::Load);
}

Decided evaluate_restore(const Boundary& now, const Bytes& encoded, Place place,
                         const kv::Context& context) {
    Restorer restorer{now, place, context};
    const auto step = decode_step(encoded);
    const Result<> taken = step ? restorer.take(*step) : std::unexpected(step.error());
    Decided decided;
    kv::Reply& reply = decided.evaluation.reply;
    if (!taken) {
        reply = kv::Reply::error(Bytes::copy("ERR nothing was done: " + taken.error().context),
                                 errors::None);
        return decided;
    }
    const Restoring& state = restorer.boundary.restoring;
    reply = kv::Reply::list();
    reply.items = {kv::Reply::bulk(Bytes::copy(state.label)),
                   kv::Reply::number(static_cast<int64_t>(state.position)),
                   kv::Reply::number(state.sealed)};
    if (restorer.boundary == now && restorer.writes.empty()) return decided;
    restorer.writes.push_back({boundary_key(place.group), encode(restorer.boundary)});
    decided.evaluation.writes = std::move(restorer.writes);
    decided.boundary = std::move(restorer.boundary);
    return decided;
}

kv::Reply while_restoring(const kv::Command& command) {
    if (command.on_all_keys() && command.keyspace != kDefault) return kv::nothing_there(command.op);
    return kv::Reply::error(kRestoring);
}

}  // namespace asterias::catalogue
