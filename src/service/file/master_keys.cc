#include "service/file/master_keys.h"

#include <algorithm>
#include <map>

#include "service/cluster/access.h"
#include "wire/members.h"

namespace asterias::node {
namespace {

constexpr Duration kKeysAnswerTime = seconds(1);

struct MasterKeyIds {
    std::vector<std::string> ids{};
    WIRE_FIELDS(ids)
};

Finding finding_of_missing_key(NodeId node, const std::string& id, NodeId holder) {
    Finding finding(FindingCode::MasterKeyMissing,
                    "the node lacks the master key " + id + ", which node " + to_string(holder) +
                        " has, so it cannot read the files that are encrypted with that key",
                    "Give all nodes the same keys in their master-key-file, and reload the nodes "
                    "(systemctl reload asterias, or SIGHUP).");
    finding.node = node;
    return finding;
}

}  // namespace

port::Task<Result<Bytes>> answer_master_keys(ClusterAccess& access, Registry&) {
    MasterKeyIds own;
    if (const port::FileCipher* cipher = access.cipher())
        for (const port::MasterKey& key : cipher->master_keys())
            own.ids.push_back(key.id);
    co_return members::encode(own);
}

port::Task<std::vector<Finding>> find_missing_keys(ClusterAccess& access) {
    std::vector<Finding> found;
    if (!access.cipher() || access.catalogue()->level < kv::Level::Packs) co_return found;
    const auto answers = co_await access.call_reachable(kMasterKeysCall, {}, kKeysAnswerTime);
    std::map<NodeId, std::vector<std::string>> ids_of;
    std::map<std::string, NodeId> holder_of;
    for (const auto& [node, answer] : answers) {
        ids_of[node] = members::decode<MasterKeyIds>(answer).value_or(MasterKeyIds()).ids;
        for (const std::string& id : ids_of[node])
            holder_of.emplace(id, node);
    }
    for (const auto& [node, ids] : ids_of) {
        const auto missing = std::ranges::find_if(holder_of, [&own = ids](const auto& key) {
            return std::ranges::count(own, key.first) == 0;
        });
        if (missing != holder_of.end())
            found.push_back(finding_of_missing_key(node, missing->first, missing->second));
    }
    co_return found;
}

}  // namespace asterias::node
