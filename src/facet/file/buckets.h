// facet/file/buckets.h: buckets, their rules, and the listing of their objects.
#pragma once

#include "facet/file/settings.h"
#include "facet/file/store.h"

namespace asterias::file {

// A page of large records ends early once it has about this many bytes.
inline constexpr size_t kPageBytes = 1024 * 1024;

// Builds a page for clients from stored elements. `record_of` returns an element's encoded Stored.
template <typename Stored>
auto shown_page(const kv::Page<kv::Pair>& found, auto record_of) {
    kv::Page<decltype(Stored::shown)> page;
    for (size_t bytes = 0; page.items.size() < found.items.size() && bytes < kPageBytes;) {
        const Bytes stored = record_of(found.items[page.items.size()]);
        page.items.push_back(members::decode<Stored>(stored).value().shown);
        bytes += stored.size();
    }
    page.has_more = found.has_more || page.items.size() < found.items.size();
    return page;
}

// Returns the key up to and including the first delimiter after the prefix, or nullopt.
std::optional<std::string> folded(std::string_view prefix, std::string_view delimiter,
                                  std::string_view key);

FileOutcome<Nothing> make_bucket(Store& store, const MakeBucket& call);
FileOutcome<Count> set_arrivals(Store& store, const SetArrivals& call);
FileOutcome<Nothing> remove_bucket(Store& store, const RemoveBucket& call);
FileOutcome<FoundBucket> find_bucket(Store& store, const FindBucket& call);
FileOutcome<Nothing> set_document(Store& store, const SetDocument& call);
FileOutcome<Settings> read_settings(Store& store, const ReadSettings& call);
// Checks the Premise of the running call, if it has one.
FileOutcome<Nothing> check_premise(Store& store);
FileOutcome<Buckets> list_buckets(Store& store, const ListBuckets& call);
FileOutcome<Listing> list_objects(Store& store, const List& call);

}  // namespace asterias::file
