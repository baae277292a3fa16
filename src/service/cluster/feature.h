// service/cluster/feature.h: the diagnostics and metrics that a feature, such as queues, offers.
//
// The module service/NAME registers its feature with rows in its file feature.def:
//   FEATURE(rank, function)        `Feature function()` describes the feature. `asterias why` lists
//                                  the findings of features in the order of their ranks.
//   QUOTA_ADVICE(keyspace, text)   The advice of `asterias why` when that keyspace is full.
//
// Threading: all functions of a feature run on shard 0, and their references outlive their tasks.
#pragma once

#include <functional>

#include "base/limits.h"
#include "base/metrics.h"
#include "base/time.h"
#include "core/store/facet.h"
#include "core/survival/spread.h"
#include "port/task.h"
#include "wire/admin/findings.h"

namespace asterias::node {

class ClusterAccess;

using admin::Finding;
using admin::FindingCode;

// Returns whether the client may see this key or name. An empty function denies everything.
using MayRead = std::function<bool(std::string_view key)>;
// Returns the bytes per second that a verification may read, or 0 for no limit. It is called at
// least once per second, and returning nullopt cancels the verification.
using ComparePace = std::function<std::optional<uint64_t>()>;

struct Findings {
    // A finding without a node is attributed to this node and to the keyspace of the feature.
    std::vector<Finding> all{};
    // The findings are cached for this long, because the dashboard asks for them every second.
    Duration valid_for{};
    // The usage of limits that `find` has measured. `asterias why` reports high usage.
    limits::Uses uses{};
};

// A fault in data that is the same on all replicas, so comparing replicas cannot find it.
struct ContentFault {
    std::string what, next;  // the problem and the advice, which every user may see in `why`
    std::string details;     // `asterias verify` appends this text to `what`
    bool is_mended = false;  // the check has repaired it
};

// Scrub is the regular check. The others are `asterias verify` with and without --report-only.
enum class CheckKind : uint8_t { Scrub, Report, Repair };

using survival::Spread;
using survival::Spreads;
// The value of Feature::find_spreads for a feature that keeps all its data in its groups.
port::Task<Spreads> all_in_groups(ClusterAccess&);

// Only `facet`, `find` and `find_spreads` are required.
struct Feature {
    // The main keyspace. `find` is not called while this keyspace exists and has no leader.
    kv::Facet facet;
    // Returns the findings for `asterias why`. After an error, `why` reports a failed survey.
    port::Task<Result<Findings>> (*find)(ClusterAccess&);
    // If false, a finding that lists no names is shown only to users who may read all names.
    bool has_public_findings = false;

    // `metrics` returns the Prometheus text page at `metrics_path`, with only the names that have
    // `prefix` and that the client may read. Errors: Limit (the page is too long), Unavailable.
    std::string_view metrics_path{};
    port::Task<Result<std::string>> (*metrics)(ClusterAccess&, std::string prefix,
                                               MayRead) = nullptr;

    // `asterias verify` and the scrub call `verify` once all replicas prove to have the same data.
    // `asterias why` then shows a fault under the code `fault`, until a later run finds none.
    port::Task<Result<std::optional<ContentFault>>> (*verify)(ClusterAccess&, ComparePace,
                                                              CheckKind) = nullptr;
    FindingCode fault = FindingCode::DamageNotRepaired;

    // Names the records or files to which these elements belong, whose values no replica can read.
    // `after_loss` is the advice of `asterias why` for them.
    port::Task<Result<std::vector<std::string>>> (*find_owners)(
        ClusterAccess&, std::vector<Bytes> elements) = nullptr;
    std::string_view after_loss{};

    // Names the content that is locked against deletion, or returns an empty text. A drop of the
    // keyspace needs a further flag unless the text is empty.
    port::Task<Result<std::string>> (*find_locked)(ClusterAccess&) = nullptr;

    // Returns where the data lies that the feature keeps outside its groups. It has no default, so
    // a feature that leaves it out does not compile.
    std::reference_wrapper<port::Task<Spreads>(ClusterAccess&)> find_spreads;

    // The name of a call between nodes (calls.h), and the handler of that call.
    std::string_view call{};
    port::Task<Result<Bytes>> (*answer)(ClusterAccess&, Registry&) = nullptr;
};

struct QuotaAdvice {
    std::string_view keyspace;  // "@files" also stands for "@files.1" and so on
    std::string_view text;      // `why` appends instructions for raising the limit
};

struct Features {
    std::vector<Feature> all;
    std::vector<QuotaAdvice> quota_advice;

    // Returns the feature with this main keyspace, or nullptr.
    const Feature* of(std::string_view keyspace) const;
};

// Returns the HELP and TYPE lines of a metric. A name that ends with _total makes it a counter.
std::string metric_header(const std::string& name, std::string_view help);
// Quotes and escapes an arbitrary name for use as a label value.
std::string metric_label(std::string_view name);

}  // namespace asterias::node
