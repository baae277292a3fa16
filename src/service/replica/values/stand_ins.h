// service/replica/values/stand_ins.h: lets a pass over a whole group go on behind the values that
// it cannot get. Each of them reads as zeros, and keeps its size.
// Threading: the shard changes a StandIns only between two visits of the engine.
#pragma once

#include <map>

#include "port/engine.h"

namespace asterias::replica {

using StandIns = std::map<Bytes, size_t, std::less<>>;  // the size of each value, by its key

// Only ascending scans see the stand-ins. Both arguments outlive this view.
class ViewWithStandIns final : public port::EngineSnapshot {
public:
    ViewWithStandIns(port::EngineSnapshot& view, const StandIns& stand_ins)
        : view_(view), stand_ins_(stand_ins) {}

    Result<std::optional<Bytes>> get(std::string_view key) override { return view_.get(key); }
    Result<std::vector<port::KeyValue>> scan(std::string_view from, std::string_view to,
                                             port::ScanLimit limit) override;
    Result<std::vector<port::KeyValue>> scan_down(std::string_view from, std::string_view to,
                                                  port::ScanLimit limit) override {
        return view_.scan_down(from, to, limit);
    }

private:
    port::EngineSnapshot& view_;
    const StandIns& stand_ins_;
};

}  // namespace asterias::replica
