// facet/flow/tasks.h: what a worker sends for a task, and what it reports of the reply.
// Threading: pure functions.
#pragma once

#include "facet/flow/definition.h"
#include "facet/flow/work.h"

namespace asterias::flow {

using Words = std::vector<Bytes>;

const Action& action_of(const Definition& definition, const Task& task);
// The same for each attempt of this step of this run, and for nothing else.
std::string idempotency_key_of(const Definition& definition, const Task& task);
// One SERVICE.CALL, or the commands of a transaction. Errors: InvalidArgument, if a value is
// missing or cannot stand in its place.
Result<std::vector<Words>> commands_of(const Definition& definition, const Task& task);
// Tries the input in every action and compensation, with a harmless value for each result.
// Errors: InvalidArgument, as commands_of().
Result<> check_input(const Definition& definition, const json::Value& input);

// The task needs neither its input nor its results.
Report report_of_call(const Task& task, const kv::Reply& reply);
// Requires: the transaction that carried commit_of() this claim has ended with this error.
Report report_of_transaction(const Claim& claim, std::string_view error);
Report report_of(const Claim& claim, FlowOutcome outcome, std::string_view error);

}  // namespace asterias::flow
