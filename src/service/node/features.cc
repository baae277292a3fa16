// Collects the rows of every service/NAME/feature.def (service/cluster/feature.h).
#include "service/node/node.h"

namespace asterias::node {

#define FEATURE(rank, function) Feature function();
#define QUOTA_ADVICE(keyspace, text)
#include "service/node/features.def"
#undef FEATURE
#undef QUOTA_ADVICE

Features Node::gather_features() {
    Features features;
    std::multimap<int, Feature> by_rank;
#define FEATURE(rank, function) by_rank.emplace(rank, function());
#define QUOTA_ADVICE(keyspace, text) features.quota_advice.push_back({keyspace, text});
#include "service/node/features.def"
#undef FEATURE
#undef QUOTA_ADVICE
    for (const auto& [rank, feature] : by_rank)
        features.all.push_back(feature);
    return features;
}

}  // namespace asterias::node
