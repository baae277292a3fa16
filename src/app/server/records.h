// app/server/records.h: the records of a process (edge/shared/records/records.h), which its
// gateways share.
#pragma once

#include <mutex>

#include "edge/shared/records/records.h"

namespace asterias::app {

class SharedRecords final : public edge::SharedRecords {
public:
    void with(const std::function<void(edge::Records&)>& use) override {
        const std::lock_guard lock(mutex_);
        use(records_);
    }

private:
    std::mutex mutex_;
    edge::Records records_;
};

}  // namespace asterias::app
