// sim/world/raft_process.h: one node as `asterias serve` runs it (src/app/server/serve.cc):
// node::Node and the doors of each shard, over the simulated ports and engine/mem.
#pragma once

#include "base/metrics.h"
#include "edge/all/doors.h"
#include "edge/shared/gateway.h"
#include "port/scope.h"
#include "service/cluster/services.h"
#include "service/node/node.h"
#include "service/node/shard/node_shard.h"
#include "sim/world/frame_faults.h"
#include "sim/world/process.h"

namespace asterias::sim {

class RaftProcess final : public Process {
public:
    explicit RaftProcess(Birth birth);
    ~RaftProcess() override;

    bool ready() const override { return open_doors_ == doors_.size(); }
    std::vector<ReplicaView> replicas() const override;
    std::vector<ContentView> contents() const override;
    std::vector<GroupId> leftovers() const override;
    NodeId node() const override { return ready() ? node_->identity().node : NodeId(); }
    CatalogueView catalogue() const override;
    std::shared_ptr<const catalogue::Catalogue> whole_catalogue() const override;
    void operate(const Operation& operation, std::function<void(std::string)> done) override;
    void change_keyspace(bool create, bool force, std::string name, uint32_t copies,
                         std::function<void(std::string)> done) override;
    void divide_keyspace(std::string name, uint32_t partitions,
                         std::function<void(std::string)> done) override;
    void order_keyspace(const node::KeyspaceChange& order,
                        std::function<void(std::string)> done) override;
    void execute(execute::Request request, execute::Completion done) override;
    void use_files(std::function<port::Task<>(edge::Files&)> task) override;
    void use_node(std::function<port::Task<>(node::Node&)> task) override;
    RingCopyView ring_copy(KeyspaceId copy) const override;
    void keep_histories() override;
    void change_node(const NodeWish& wish, std::function<void(std::string)> done) override;
    void compare_copies(std::function<void(std::string)> differ) override;
    bool spoil(GroupId group) override;
    bool is_spoiled() const override;
    void recover(std::vector<NodeId> stopped, std::function<void(std::string)> done) override;
    std::map<std::string, uint64_t> counted() const override;
    std::string describe() const override;

    // For ProcessFactory.
    static std::shared_ptr<Process> make(Birth birth);

private:
    port::Task<> start_task();
    port::Task<Result<void>> found();
    void open_door(size_t shard);
    void give_up(const Error& error);
    port::Task<> operate_task(Operation operation, std::function<void(std::string)> done);
    port::Task<> keyspace_task(node::KeyspaceChange order, std::function<void(std::string)> done);
    port::Task<> node_task(node::NodeChange order, std::function<void(std::string)> done);
    port::Task<> compare_task(std::function<void(std::string)> differ);
    port::Task<> recover_task(node::RecoveryOrder order, std::function<void(std::string)> done);
    ReplicaView view_of(const replica::Status& status) const;
    node::NodeShard& home_of(GroupId group) const;
    port::Engine& engine_of(GroupId group) const;
    ContentView content_of(port::EngineSnapshot& snapshot, GroupId group) const;
    node::Options options() const;

    Birth birth_;
    Log log_;
    mutable Registry registry_;  // asked by name
    FrameFaults frame_faults_;
    std::unique_ptr<port::StoreHost> stores_;
    port::Engine* engine_ = nullptr;  // the node's main engine
    std::unique_ptr<node::Node> node_;
    std::vector<std::unique_ptr<edge::Gateway>> gateways_;
    std::vector<std::unique_ptr<edge::Doors>> doors_;
    size_t open_doors_ = 0;
    bool comparing_ = false;
    std::unique_ptr<port::Scope> scope_;
};

}  // namespace asterias::sim
