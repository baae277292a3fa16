// service/cluster/health/topics/survey.h: what operators see of the topics and their consumer
// groups: findings, and a page for Prometheus. Nothing here creates a keyspace.
// Threading: shard 0; `access` outlives each task.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/findings.h"

namespace asterias::node {

inline constexpr size_t kTopicSurveyMax = 100'000;  // topic-survey-max

struct TopicFigures {
    std::string name;
    uint64_t partitions = 0, records = 0, bytes = 0, appended = 0;
    bool lacks_partitions = false;  // a group of logs does not know the topic
};
struct GroupLag {
    std::string group, topic;
    uint64_t members = 0, lag = 0;
    uint64_t missed = 0;  // records behind its offsets that are deleted
};
struct TopicSurvey {
    std::vector<TopicFigures> topics;
    std::vector<GroupLag> lags;
};

// The topics whose names begin with `prefix`. Errors: Unavailable, Closed; Limit above
// kTopicSurveyMax partitions, groups and offsets.
port::Task<Result<TopicSurvey>> survey_topics(ClusterAccess& access, std::string prefix);

// Pure. The text format of Prometheus.
std::string metrics_of_topics(const TopicSurvey& survey);

// The findings are kept for a multiple of the time that their survey has taken, so the surveys take
// a small and constant share of the leaders.
class TopicTroubles {
public:
    port::Task<std::vector<admin::Finding>> find(ClusterAccess& access);

private:
    std::vector<admin::Finding> found_;
    Instant due_{};
};

}  // namespace asterias::node
