// service/mqtt/operations.h: reads and changes the sessions and feeds of MQTT for an operator.
// Threading: shard 0; `access` outlives the tasks.
#pragma once

#include "facet/mqtt/calls.h"
#include "facet/mqtt/survey.h"
#include "service/cluster/feature.h"

namespace asterias::node {

port::Task<Result<admin::MqttSurvey>> survey_mqtt(ClusterAccess& access, mqtt::Survey survey);
// Returns whether anything has changed. Only adding a feed creates the MQTT keyspace.
port::Task<Result<bool>> change_mqtt(ClusterAccess& access, mqtt::Change change);

}  // namespace asterias::node
