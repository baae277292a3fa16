#include "facet/mqtt/figures.h"

#include <cmath>

namespace asterias::mqtt {
namespace {

constexpr double kMinuteMs = 60'000;

// Returns the record as it is now, with these counts added.
Meters meters_with(Store& store, std::vector<uint64_t> counts) {
    Meters meters = store.find<Meters>(key_of(Table::Meters)).value_or(Meters());
    meters.all.resize(std::max(meters.all.size(), kCounts));
    counts.resize(kCounts);
    counts[std::to_underlying(Count::MessagesDropped)] +=
        store.head.dropped - std::exchange(meters.dropped_by_store, store.head.dropped);
    const int64_t passed_ms =
        std::max<int64_t>(0, store.now() - std::exchange(meters.at_ms, store.now()));
    for (size_t i = 0; i < kCounts; ++i) {
        Meter& meter = meters.all[i];
        meter.total += counts[i];
        meter.loads.resize(kLoadMinutes.size());
        for (size_t k = 0; k < kLoadMinutes.size(); ++k) {
            const double minutes = kLoadMinutes[k];
            const double kept = std::exp(-static_cast<double>(passed_ms) / (kMinuteMs * minutes));
            meter.loads[k] = static_cast<uint64_t>(static_cast<double>(meter.loads[k]) * kept) +
                             counts[i] * kLoadScale / kLoadMinutes[k];
        }
    }
    return meters;
}

}  // namespace

kv::Reply add_tally(Store& store, const Tally& tally) {
    store.put_as(key_of(Table::Meters), meters_with(store, tally.counts));
    return kv::Reply::ok();
}

Figures read_figures(Store& store, const Tally&) {
    const Head& head = store.head;
    return {.sessions = head.sessions,
            .connected = head.connected,
            .connected_most = std::max(head.connected, head.connected_most),
            .subscriptions = head.subscriptions,
            .waiting = head.waiting,
            .retained = head.retained,
            .meters = meters_with(store, {}).all};
}

}  // namespace asterias::mqtt
