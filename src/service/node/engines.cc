#include "service/node/engines.h"

namespace asterias::node {

Engines::Engines(port::Shard& shard, port::Scope& scope, const std::string& node_directory,
                 EngineFactory factory)
    : shard_(shard),
      scope_(scope),
      main_directory_(node_directory + "/engine"),
      bulk_directory_(main_directory_ + "/bulk"),
      factory_(std::move(factory)) {}

port::Task<Result<void>> Engines::open(port::EngineOwner owner) {
    owner_ = owner;
    Made made = factory_(main_directory_, EngineWanted::Main);
    made = co_await claimed(std::move(made), main_directory_);
    if (!made) co_return std::unexpected(made.error());
    main_ = std::move(*made);
    made = factory_(bulk_directory_, EngineWanted::BulkIfThere);
    made = co_await claimed(std::move(made), bulk_directory_);
    if (!made) co_return std::unexpected(made.error());
    bulk_ = std::move(*made);
    co_return Result<void>{};
}

port::Task<Engines::Made> Engines::claimed(Made made, std::string directory) {
    if (!made || !*made) co_return made;
    const auto owned = co_await port::claim(**made, shard_, owner_);
    if (!owned) co_return fail(owned.error().code, directory + ": " + owned.error().context);
    co_return made;
}

void Engines::open_bulk(Opened opened) {
    if (bulk_) return opened(bulk_.get());
    waiting_.push_back(std::move(opened));
    if (waiting_.size() == 1) scope_.spawn("node.bulk_engine", make_bulk());
}

port::Task<> Engines::make_bulk() {
    const auto made = std::make_shared<Made>();
    port::Engine::Work work = [made, factory = factory_,
                               directory = bulk_directory_](port::EngineSnapshot&) {
        *made = factory(directory, EngineWanted::Bulk);
    };
    co_await main_->visit(shard_, main_->snapshot(), std::move(work));
    Made owned = co_await claimed(std::move(*made), bulk_directory_);
    if (owned) bulk_ = std::move(*owned);
    for (const Opened& opened : std::exchange(waiting_, {}))
        owned ? opened(bulk_.get()) : opened(std::unexpected(owned.error()));
}

}  // namespace asterias::node
