// edge/zookeeper/options.h: the settings of the ZooKeeper port.
#pragma once

#include "edge/shared/door.h"

namespace asterias::edge_zookeeper {

struct Options : edge::DoorOptions {
    size_t request_bytes_max = 1024 * 1024;  // zookeeper-request-bytes-max
    Duration timeout_min = seconds(4);       // zookeeper-session-timeout-min
    Duration timeout_max = seconds(40);      // zookeeper-session-timeout-max
    // Returns the 16 bytes of an MD5 hash. Without this function, logins with SASL fail.
    std::function<std::string(std::string_view)> md5{};
};

}  // namespace asterias::edge_zookeeper
