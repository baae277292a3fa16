#include "service/zookeeper/survey.h"

#include "service/cluster/access.h"

namespace asterias::node {

port::Task<Result<std::string>> survey_zookeeper(ClusterAccess& access, zookeeper::Survey survey) {
    kv::Command call = command_of(zookeeper::Call::Survey, survey);
    const kv::Reply reply = CO_TRY(co_await access.ask_facet(std::move(call)));
    co_return reply.text.str();
}

}  // namespace asterias::node
