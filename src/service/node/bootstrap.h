// service/node/bootstrap.h: gives a data directory its identity: loads it, founds a cluster, or
// joins one (identity/identity.h). Threading: shard 0.
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "port/sync.h"
#include "service/node/identity/keyspaces.h"
#include "service/node/identity/store.h"
#include "service/node/shard/options.h"
#include "service/rpc/call.h"

namespace asterias::node {

// Makes the sections of the first catalogue. It is called when the directory is known to be empty.
using FirstSections = std::function<Result<std::map<catalogue::Section, Bytes>>(ClusterId)>;

// Writes a founder's identity into an empty directory; Errc::AlreadyExists if a node lives there.
port::Task<Result<void>> init(port::Shard& shard, std::string directory, uint32_t expected_nodes,
                              std::vector<std::string> keyspaces, uint32_t shards,
                              FirstSections sections = {});

// What start() says of an empty directory: both ways out.
std::string nobody_lives_in(const std::string& directory);

// A random number that is not 0.
uint64_t draw_nonzero(port::Shard& shard);

class Bootstrap {
public:
    // The referenced objects outlive this one. `shards` is the number of shards of the node.
    Bootstrap(port::Shard& shard, uint32_t shards, const Options& options, IdentityStore& store,
              Registry& registry, Log log)
        : shard_(shard),
          shards_(shards),
          options_(options),
          store_(store),
          identity_(store.edit()),
          registry_(registry),
          log_(log),
          founding_changed_(shard) {}

    // A founder or joiner waits for the other nodes. Errors: as Node::start().
    port::Task<Result<void>> run();
    // Refuses a directory that is fenced, or that cannot take part at this address. Returns the
    // catalogue that the node starts with.
    port::Task<Result<CataloguePtr>> check_address();
    // The answer to the call `join`, if it follows from the founding record and the format version
    // of the cluster. Without a value, the running cluster has to decide.
    std::optional<Result<Bytes>> screen_join(const rpc::CallBody& call, kv::Level level);

private:
    class FoundingReceiver;

    Result<void> check_join();
    // The caller awaits the task, so `known` outlives it.
    port::Task<Result<void>> check_move(const catalogue::Catalogue& known);
    port::Task<Result<void>> found();
    port::Task<Result<void>> join();
    Result<void> use_own_key();
    Result<void> check_proof(const rpc::CallBody& call, const trust::Trust& trust) const;
    Result<rpc::CallBody> join_call();
    Result<Bytes> admit_founder(const Bytes& payload);
    void pin_founders();

    port::Shard& shard_;
    const uint32_t shards_;
    const Options& options_;
    IdentityStore& store_;
    Identity& identity_;
    Registry& registry_;
    Log log_;
    port::Signal founding_changed_;
    bool founding_stored_ = false;
    // While a secure cluster is founded: the tokens that are left, and the keys by nonce.
    trust::Trust founding_trust_;
    std::map<uint64_t, std::string> founder_keys_;
};

}  // namespace asterias::node
