// The features of S3 that no bucket has here. Tools such as OpenTofu ask about each of them, and
// get the answer that S3 gives for a bucket that does not use the feature.
#include <algorithm>

#include "edge/s3/operations.h"

namespace asterias::edge_s3 {
namespace {

struct AbsentFeature {
    enum class Kind : uint8_t {
        Optional,  // a bucket has one configuration or none
        Switch,    // a bucket always has a configuration, which can turn the feature off
        List,      // a bucket has any number of configurations, each with an ID
    };
    std::string_view parameter;
    Kind kind;
    std::string_view word;  // the error code for Optional, and else the root of the response
    std::string_view member{}, off{};  // the one member that a Switch may have, and its value
    bool shows_member = false;
};

// Requires: operations.def has chosen the operation by one of these parameters.
const AbsentFeature& absent_feature_of(const s3::Request& request) {
    using enum AbsentFeature::Kind;
    static constexpr AbsentFeature kFeatures[] = {
        {"abac", Switch, "AbacStatus", "Status", "Disabled", true},
        {"accelerate", Switch, "AccelerateConfiguration", "Status", "Suspended"},
        {"analytics", List, "ListBucketAnalyticsConfigurationResult"},
        {"intelligent-tiering", List, "ListBucketIntelligentTieringConfigurationsOutput"},
        {"inventory", List, "ListInventoryConfigurationsResult"},
        {"logging", Switch, "BucketLoggingStatus"},
        {"metadataConfiguration", Optional, "MetadataConfigurationNotFound"},
        {"metadataTable", Optional, "MetadataTableConfigurationNotFound"},
        {"metrics", List, "ListMetricsConfigurationsResult"},
        {"replication", Optional, "ReplicationConfigurationNotFoundError"},
        {"requestPayment", Switch, "RequestPaymentConfiguration", "Payer", "BucketOwner", true},
        {"website", Optional, "NoSuchWebsiteConfiguration"}};
    const auto found = std::ranges::find_if(kFeatures, [&request](const AbsentFeature& one) {
        return request.parameter(one.parameter).has_value();
    });
    CHECK(found != std::end(kFeatures), "the table has each parameter of kAbsentFeatures");
    return *found;
}

std::unexpected<s3::Fault> not_configured(const AbsentFeature& feature) {
    const bool is_list = feature.kind == AbsentFeature::Kind::List;
    return s3::fault(404, is_list ? "NoSuchConfiguration" : feature.word,
                     "the bucket has no configuration for " + std::string(feature.parameter));
}

}  // namespace

Served get_absent_feature(S3Call& call) {
    CO_TRY(call.permit(Action::ListBucket, call.path(), true));
    CO_TRY(call.expect_bucket());
    const AbsentFeature& feature = absent_feature_of(call.request);
    const bool is_list = feature.kind == AbsentFeature::Kind::List;
    if (feature.kind == AbsentFeature::Kind::Optional || (is_list && call.request.parameter("id")))
        co_return not_configured(feature);
    s3::Document answer(feature.word);
    if (is_list) answer.flag("IsTruncated", false);
    if (feature.shows_member) answer.text(feature.member, feature.off);
    co_return call.respond(answer);
}

Served put_absent_feature(S3Call& call) {
    CO_TRY(call.permit(Action::CreateBucket, call.path(), true));
    CO_TRY(call.expect_bucket());
    const AbsentFeature& feature = absent_feature_of(call.request);
    const std::string text = CO_TRY(co_await call.read_document());
    if (feature.kind == AbsentFeature::Kind::Switch) {
        const s3::Element root = CO_TRY(s3::Element::parse(text, feature.word));
        const auto turns_off = [&feature](const s3::Element& member) {
            return member.name() == feature.member && member.text() == feature.off;
        };
        if (std::ranges::all_of(root.children(), turns_off)) co_return call.respond(200);
    }
    co_return s3::unsupported("the feature " + std::string(feature.parameter) + " of buckets");
}

Served delete_absent_feature(S3Call& call) {
    CO_TRY(call.permit(Action::CreateBucket, call.path(), true));
    CO_TRY(call.expect_bucket());
    const AbsentFeature& feature = absent_feature_of(call.request);
    if (feature.kind == AbsentFeature::Kind::List) co_return not_configured(feature);
    co_return call.respond(204);
}

}  // namespace asterias::edge_s3
