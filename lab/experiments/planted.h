// lab/experiments/planted.h: the bugs that are planted in the protocols of the laboratory, each
// with the rule whose checker has to find it.
#pragma once

#include <span>
#include <string_view>

namespace asterias::lab {

struct PlantedBug {
    const char* name;
    const char* experiment;
    const char* faults;
    std::string_view rule;
};
std::span<const PlantedBug> planted_bugs();

#ifdef ASTERIAS_MUTANTS
// Plants each bug in turn, or only this one, and prints what was found. A bug counts as found if
// its rule breaks on a seed that passes without it. True if all were found.
bool hunt_planted_bugs(std::string_view only);
#endif

}  // namespace asterias::lab
