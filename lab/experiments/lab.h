// lab/experiments/lab.h: the laboratory as `asterias lab` sees it: a request goes in, and a report
// comes out. The same request gives the same report. Threading: none.
#pragma once

#include <span>

#include "base/result.h"
#include "lab/world/report.h"

namespace asterias::lab {

struct Lab;

inline constexpr size_t kMembersMin = 3;

struct Experiment {
    std::string_view name, summary;
    void (*run)(Lab&);            // or null for `calm`, which reads a text
    size_t members, members_max;  // the default and the limit, or 0 if it takes no --members
    std::string_view faults;      // those that it takes
    bool takes_quorum = false;
};

std::span<const Experiment> experiments();
// In any letter case. Null if there is none.
const Experiment* find_experiment(std::string_view name);
Report list_experiments();

// As a user has typed it. An empty text means the default.
struct Request {
    std::string members, seed, faults, quorum;
    std::string commands;  // for `calm`
    bool record = false;
};
// Errors are InvalidArgument, and name the option or line.
Result<Report> run(const Experiment& experiment, const Request& request);

}  // namespace asterias::lab
