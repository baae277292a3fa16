// tool/restore/drill_node.h: the temporary node of a drill. It is secured and listens on loopback,
// so no other user of the machine can read the restored data. The node ends with this process, and
// its directory is deleted, even if the process is killed. Threading: the main thread.
#pragma once

#include "tool/restore/scratch_engine.h"

namespace asterias::app {

class DrillNode {
public:
    // Returns when the node serves. `options.link.access` is then the login of this process, so it
    // must outlive the node. Errors: as ScratchDirectory::make(); Io, with the end of the log.
    static Result<std::unique_ptr<DrillNode>> start(RestoreOptions& options);
    DrillNode(const DrillNode&) = delete;
    ~DrillNode();

    // Fails with the end of its log if the node has ended.
    Result<> check_running();
    // Fails if the temporary directory has less free space than an empty node needs.
    Result<> check_room() const;

private:
    DrillNode() = default;
    Result<std::string> reserve_port();
    Result<> spawn(std::vector<std::string> words);
    std::unexpected<Error> failure(const std::string& what) const;

    std::unique_ptr<ScratchDirectory> directory_;
    std::vector<runtime::Fd> ports_;
    pid_t pid_ = 0;
};

}  // namespace asterias::app
