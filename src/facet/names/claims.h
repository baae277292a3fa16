// facet/names/claims.h: what keeps one application from using the names of another.
// 1. An ID that Asterias makes belongs to its service, which takes it from any other holder.
// 2. A link remembers how far the rights of its maker reached, and calls go no further.
//    That is stored as a rule, which earlier versions ignore, as they do Command::number2.
// Threading: pure functions.
#pragma once

#include "facet/names/directory.h"

namespace asterias::names {

// The number2 of a registration whose ID a node has made for the copy of a program.
inline constexpr int64_t kOwnsId = 1;
// Whether PostgreSQL's copies or the agents use this ID in this service.
bool is_made_for(std::string_view id, std::string_view service);

// What the maker of a link may call. It is the number2 of the command.
enum class Reach : uint8_t { All, Target, Nothing };

// Its text is empty for Reach::All.
Rule rule_of_link(const std::string& name, Reach reach = Reach::All);
Reach reach_in(std::string_view rule_text);
// The first link on the way from `name` that a call must not follow, or an empty text.
std::string barring_link(const Directory& directory, std::string_view name);

}  // namespace asterias::names
