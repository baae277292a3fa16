// facet/file/file_test_bench.h: @files and the chunk groups, with timers that the test fires.
#pragma once

#include "core/store/lease.h"
#include "facet/all/kv_test_store.h"
#include "facet/chunk/calls.h"
#include "facet/file/lifecycle/rules.h"
#include "facet/file/records.h"
#include "facet/file/settings.h"

namespace asterias::file {

struct Bench {
    std::map<kv::Facet, kv::Store> stores;

    kv::Reply run(const kv::Command& command) { return stores[command.facet].run(command); }
    template <typename Question>
    FileOutcome<typename Question::Answer> ask(const Question& question) {
        return read<typename Question::Answer>(run(command_of(question)));
    }
    // Returns the refusal, or nullopt if the call succeeds.
    std::optional<Refusal> refusal(const auto& question) {
        const auto answer = ask(question);
        return answer ? std::nullopt : std::optional(answer.error().why);
    }
    Totals totals() { return ask(Survey()).value().totals; }

    // Writes the content as an open blob with one chunk.
    Extent write(std::string_view content) {
        const Opened opened = ask(OpenBlob()).value();
        const chunk::ChunkAddress place{opened.blob, 0, opened.striping.groups_of(opened.blob)};
        BytesBuilder bytes;
        bytes.append(content);
        run(chunk::put(place, chunk::seal(place, std::move(bytes))));
        return {place.blob, content.size()};
    }
    std::string content_of(const Manifest& manifest) {
        std::string all = manifest.content.str();
        for (const Extent& extent : manifest.extents) {
            if (extent.bytes == 0) continue;
            const auto content = chunk::unseal({extent.blob}, run(chunk::get({extent.blob})).text);
            all += content ? content->view() : "(missing)";
        }
        return all;
    }

    // Ends the leases on records of this table, as a leader does when their time is up.
    void end_leases(Table table) {
        const Bytes prefix = kv::data_key({}, kv::kLeaseDatabase, key_of(table));
        const auto& state = stores[kv::Facet::Files].state;
        // A lifecycle rule renews the lease of an upload. All other leases are ended for good.
        for (auto at = state.lower_bound(prefix);
             at != state.end() && at->first.view().starts_with(prefix.view());) {
            const Bytes key = at->first;
            run(kv::timer_command(kv::Facet::Files, key.suffix(kv::kDataPrefixBytes)));
            at = table == Table::Upload ? state.upper_bound(key) : state.lower_bound(prefix);
        }
    }
    void put_rules(const std::string& bucket, const std::vector<LifecycleRule>& rules) {
        const std::string text = rules.empty() ? "" : members::encode(Lifecycle{rules}).str();
        ask(SetDocument{bucket, {Document::Kind::Lifecycle, text}}).value();
    }
    // Takes steps until no bucket is due, and returns their number.
    size_t apply_rules(uint64_t work = kLifecycleWorkMax) {
        size_t steps = 0;
        while (ask(ApplyLifecycle{work}).value().has_more)
            ++steps;
        return steps;
    }
    void collect() {
        for (PendingWork pending_work;
             !(pending_work = ask(ReadChores()).value()).garbage.empty();) {
            chunk::Drop drop{.horizon = pending_work.horizon};
            ForgetGarbage forget;
            for (const Garbage& garbage : pending_work.garbage) {
                drop.blobs.push_back(garbage.extent.blob);
                forget.numbers.push_back(garbage.number);
            }
            for (size_t group = 0; group < kv::kBulkGroupsLeast; ++group)
                while (std::cmp_less(run(chunk::drop(group, drop)).integer, drop.blobs.size())) {
                }
            ask(forget).value();
        }
    }

    std::string tables(kv::Facet facet = kv::Facet::Files) { return stores[facet].tables(); }
    uint64_t chunks() {
        uint64_t count = 0;
        for (size_t group = 0; group < kv::kBulkGroupsLeast; ++group)
            count += static_cast<uint64_t>(std::ranges::count(tables(chunk::group(group)), 'c'));
        return count;
    }
};

}  // namespace asterias::file
