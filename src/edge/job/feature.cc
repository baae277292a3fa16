// JOB.LOGS with WAIT blocks until the store sends a notification about the job.
#include "edge/shared/feature.h"

#include "facet/job/requests.h"

namespace asterias::edge {
namespace {

class JobFeature final : public Feature {
    std::optional<NotificationKey> notification_key_of(const kv::Command& command) const override {
        const auto request = job::request_in(command);
        if (!request.wait_ms) return std::nullopt;
        return NotificationKey{job::notification_of_program(request.name), *request.wait_ms};
    }
};

}  // namespace

std::unique_ptr<Feature> make_job_feature(Gateway&) { return std::make_unique<JobFeature>(); }

}  // namespace asterias::edge
