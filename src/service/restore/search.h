// service/restore/search.h: finds the moment that a wish means, by reading a few segments.
// Threading: one shard.
#pragma once

#include "service/restore/reader.h"

namespace asterias::restore {

struct Found {
    stream::Moment moment;
    backup::SegmentName segment;  // that has the moment
    stream::Lineage lineage;      // of that segment
};

// Adds to `notes` why a later moment was passed over. The caller awaits the task, so the references
// outlive it. Errors: those of the reader; NotFound; Conflict (there are only inexact moments).
port::Task<Result<Found>> find_moment(Reader& reader, const History& history, Wish wish,
                                      std::vector<std::string>& notes);

}  // namespace asterias::restore
