// app/faults/fault_file.h: makes the shards of a node obey the file of the setting cut-links-file.
//
// 1. The file has the lines of plan.h. A missing file means no faults. Its writer replaces it in
//    one step, because the node reads it 20 times a second.
// 2. When all shards obey a new text, the node copies that text to the file NAME.applied.
// 3. A text with a wrong line is logged, and changes nothing.
//
// Threading: create it before the loops run, and destroy it after they have ended.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "port/shard.h"

namespace asterias::faults {

class FaultyShard;
class Wires;
struct Plan;

class FaultFile {
public:
    // Replaces each of `shards` with a wrapper, which lives as long as this object.
    FaultFile(std::string path, std::vector<port::Shard*>& shards, Log log);
    ~FaultFile();

private:
    std::optional<Plan> read_change();
    void poll();
    void apply(size_t shard, const Plan& plan, const std::string& text);

    const std::string path_;
    const Log log_;
    const std::unique_ptr<Wires> wires_;
    std::vector<std::unique_ptr<FaultyShard>> shards_;
    std::optional<std::string> text_;  // as last read
};

}  // namespace asterias::faults
