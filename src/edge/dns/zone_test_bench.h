// edge/dns/zone_test_bench.h: a directory with every kind of name.
#pragma once

#include "edge/dns/zone.h"

namespace asterias::edge_dns {

inline names::Directory sample_directory(size_t many) {
    names::Directory all;
    const auto add = [&all](std::string service, std::string id, const std::string& address,
                            names::Health health = names::Health::Passing) {
        all.apply(names::Instance{.id = std::move(id),
                                  .service = std::move(service),
                                  .address = names::Ip::parse(address).value(),
                                  .port = 80,
                                  .attributes = {{"zone", "a"}},
                                  .health = health});
    };
    add("shop/web", "w1", "10.0.0.1");
    add("shop/web", "w2", "10.0.0.1");
    add("shop/web", "w3", "fd00::3");
    add("shop/web", "w4", "10.0.0.4", names::Health::Failing);
    add("down", "d1", "10.0.0.5", names::Health::Unchecked);
    for (size_t i = 0; i < many; ++i)
        add("many", "m" + std::to_string(i),
            "10.1." + std::to_string(i / 256) + "." + std::to_string(i % 256));
    for (const names::Link& link : {names::Link{"www", "store/web"},
                                    {"store", "shop"},
                                    {"lost", "nowhere"},
                                    {"ping", "pong"},
                                    {"pong", "ping"}})
        all.apply(link);
    return all;
}

}  // namespace asterias::edge_dns
