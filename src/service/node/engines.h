// service/node/engines.h: the two engines of a node (docs/internals/adr/0048-topics.md).
// 1. The bulk engine holds the groups of kv::is_bulk(). So their bytes never stall the main engine,
//    fill its cache or pass through its compactions.
// 2. It lies in the main engine's directory, and is made when the node gets the first such group.
// Threading: shard 0. The engines themselves are for all shards.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "port/engine_owner.h"
#include "port/scope.h"

namespace asterias::node {

enum class EngineWanted : uint8_t {
    Main,
    BulkIfThere,  // the factory returns null if there is none
    Bulk,         // the factory is called off the shard, because the node serves meanwhile
};
// Opens an engine once the node knows who it is. The parent of `directory` exists by then.
using EngineFactory =
    std::function<Result<std::unique_ptr<port::Engine>>(std::string directory, EngineWanted)>;

class Engines {
public:
    using Opened = std::function<void(Result<port::Engine*>)>;

    // `shard` and `scope` outlive this.
    Engines(port::Shard& shard, port::Scope& scope, const std::string& node_directory,
            EngineFactory factory);

    // Errors: those of the factory and of port::claim().
    port::Task<Result<void>> open(port::EngineOwner owner);
    // Both are null until they are open.
    port::Engine* main() const { return main_.get(); }
    port::Engine* bulk() const { return bulk_.get(); }
    // Makes the bulk engine unless it is open. Calls `opened` once, perhaps inside this call.
    void open_bulk(Opened opened);

private:
    using Made = Result<std::unique_ptr<port::Engine>>;

    port::Task<Made> claimed(Made made, std::string directory);
    port::Task<> make_bulk();

    port::Shard& shard_;
    port::Scope& scope_;
    const std::string main_directory_, bulk_directory_;
    const EngineFactory factory_;
    port::EngineOwner owner_;
    std::unique_ptr<port::Engine> main_, bulk_;
    std::vector<Opened> waiting_;
};

}  // namespace asterias::node
