// tool/fetch/small_data.h: reads what the Redis port has no commands for, so that a node writes it.
// Errors: those of fetch.h. Threading: one thread.
#pragma once

#include "edge/application/small_data.h"
#include "tool/fetch/fetch.h"

namespace asterias::app::fetch {

// Returns a policy for `bucket` with the statements of `policy` that deny something, or an empty
// text if there are none.
std::string denials_for(const std::string& bucket, std::string_view policy);

struct NarrowedPolicy {
    std::string text{};
    std::vector<std::string> revoked{}, kept{};  // the statements in which it differs from `saved`
};
// Returns a policy with the denials of both policies, and the grants of `saved`. With
// `drops_grants`, it keeps only the grants that `present` has too.
NarrowedPolicy narrowed(std::string_view saved, std::string_view present, bool drops_grants);

class SmallDataReader {
public:
    // `job` names the application, and has a loaded source. `take` gets each encoded SmallData.
    SmallDataReader(Job job, TakePart take) : job_(std::move(job)), take_(std::move(take)) {}

    Result<> add_memos(const users::Application& saved);
    Result<> add_etcd_keys(const users::Claim& claim);
    Result<> add_retained(const users::Claim& claim);
    Result<> add_znodes(const users::Claim& claim);
    // Without `is_lost`, it only prepares for the versions, and pauses the lifecycle. Otherwise it
    // adds all settings, apart from the notifications for lost targets.
    using IsLost = std::function<Result<bool>(const file::EventTarget&)>;
    Result<> add_bucket(const std::string& name, const IsLost& is_lost);
    // Lets add_bucket() serve a bucket that no pause protects. The bucket has this policy until it
    // gets all its settings, and keeps each document of which none was saved.
    void close_with(std::string interim_policy) { interim_policy_ = std::move(interim_policy); }
    // Lets add_bucket() narrow the saved policy by that of the bucket in the cluster.
    void narrow_by(std::string present, int64_t created_ms) {
        present_ = {std::move(present), created_ms};
    }
    // Adds the events that waited for the queues and topics of these claims.
    Result<> add_events(const std::vector<users::Claim>& claims);
    Result<> add_topic(edge_application::SmallData::Topic topic);
    Result<> add_offsets(const std::vector<users::Claim>& claims);
    Result<> flush();

    uint64_t znodes = 0;    // that were added
    NarrowedPolicy policy;  // of the last bucket

private:
    Result<> note_added(size_t bytes);

    const Job job_;
    const TakePart take_;
    std::string interim_policy_;
    std::pair<std::string, int64_t> present_;
    edge_application::SmallData part_;
    size_t count_ = 0, bytes_ = 0;
};

}  // namespace asterias::app::fetch
