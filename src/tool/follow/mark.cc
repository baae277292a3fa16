#include "tool/follow/mark.h"

#include <sstream>

namespace asterias::app::follow {
namespace {
constexpr std::string_view kMarkFormat = "follow-1", kNoHistory = "copying";
}  // namespace

std::string Mark::text() const {
    std::ostringstream out;
    out << kMarkFormat << ' ' << source << ' '
        << (resume.history.empty() ? kNoHistory : resume.history);
    for (const uint64_t number :
         {resume.offset, resume.database, done.offset, done.part, layout, run, serial})
        out << ' ' << number;
    return out.str();
}

std::optional<Mark> Mark::parse(const std::string& text) {
    std::istringstream in(text);
    std::string format;
    Mark mark;
    in >> format >> mark.source >> mark.resume.history >> mark.resume.offset >>
        mark.resume.database >> mark.done.offset >> mark.done.part >> mark.layout >> mark.run >>
        mark.serial;
    if (mark.resume.history == kNoHistory) mark.resume.history.clear();
    return in && mark.text() == text ? std::optional(mark) : std::nullopt;
}

}  // namespace asterias::app::follow
