// app/server/children/restorer.h: runs asterias restore --app for the console, one at a time.
// The store is always that of the schedule, so a client cannot name a path or a remote.
// Threading: shard 0.
#pragma once

#include "app/admin/command.h"
#include "app/server/children/applier.h"

namespace asterias::app {

class AppRestorer {
public:
    explicit AppRestorer(Applier::ApplierParts parts);

    // Starts a restore if the operation is `restore`, and returns the state of the last one.
    // Errors: InvalidArgument, Conflict, Unavailable.
    Result<json::Object> answer(const Arguments& arguments);
    // Kills a running restore.
    port::Task<> close();
    std::vector<admin::Finding> findings() const;

private:
    Result<> start(const Arguments& arguments);
    port::Task<> run(std::vector<std::string> words, std::vector<std::string> variables);

    const Applier::ApplierParts parts_;
    port::Scope scope_;
    std::string name_, output_, state_ = "none";
    bool stops_ = false;
};

}  // namespace asterias::app
