// app/lab/lab.h: `asterias lab`. It reads and writes the files; the experiments are in
// lab/experiments.
#pragma once

#include <string>
#include <vector>

namespace asterias::app {

struct LabOptions {
    std::string name;  // or empty to list the experiments
    std::string file;  // for `calm`
    std::string members, seed, quorum;
    std::vector<std::string> faults;
    std::string view;
    bool json = false;
};

// kCheckFailed: a protocol has broken a rule that it promises.
int run_lab(const LabOptions& options);

}  // namespace asterias::app
