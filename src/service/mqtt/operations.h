// service/cluster/health/mqtt/survey.h: the store of MQTT for `asterias mqtt` and `asterias why`.
// `access` outlives the tasks.
#pragma once

#include "facet/mqtt/calls.h"
#include "service/cluster/access.h"
#include "wire/admin/findings.h"
#include "wire/admin/mqtt.h"

namespace asterias::node {

port::Task<Result<admin::MqttSurvey>> survey_mqtt(ClusterAccess& access, mqtt::Survey survey);
// Returns whether something has changed. Only a new feed creates the keyspace.
port::Task<Result<bool>> change_mqtt(ClusterAccess& access, mqtt::Change change);
// Sessions that drop messages, and feeds that cannot move theirs.
port::Task<std::vector<admin::Finding>> find_mqtt_troubles(ClusterAccess& access);

}  // namespace asterias::node
