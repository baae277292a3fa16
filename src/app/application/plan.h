// app/application/plan.h: the checks before the creation or the deletion of an application. They
// change nothing. Errors: those of AdminRunner. Threading: shard 0. The references outlive each
// task.
#pragma once

#include "core/users/users.h"
#include "edge/application/holdings.h"

namespace asterias::app::application {

struct Plan {
    std::vector<std::string> obstacles{};  // each is a sentence with its way out
    std::vector<std::string> grants{};     // those of core/users/owners/grants.h
};

port::Task<Result<Plan>> plan_creation(edge_application::AdminRunner& admin_runner,
                                       const users::Table& table, edge_application::Owner owner,
                                       bool adopts);
port::Task<Result<Plan>> plan_deletion(edge_application::AdminRunner& admin_runner,
                                       const users::Table& table, edge_application::Owner owner,
                                       WallTime now);
std::vector<std::string> grants_of(users::Table table, const edge_application::Owner& owner);
// Requires: there is an obstacle.
std::string refusal_of(const std::vector<std::string>& obstacles);

}  // namespace asterias::app::application
