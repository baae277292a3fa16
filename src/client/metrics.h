// client/metrics.h: reads the page /metrics of a node. Pure.
#pragma once

#include <map>
#include <string>

namespace asterias::app {

// Prometheus text: the value of each line, by what stands before it: `name{labels}`.
std::map<std::string, double> metrics_in(const std::string& text);

}  // namespace asterias::app
