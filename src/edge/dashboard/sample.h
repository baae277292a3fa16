// edge/dashboard/sample.h: the cluster at one moment, made of the reports of its nodes. Pure.
#pragma once

#include <vector>

#include "base/time.h"
#include "edge/dashboard/report.h"

namespace asterias::dashboard {

// Between two reports.
struct Traffic {
    double commands = 0, errors = 0;  // per second
    uint64_t gap_ms = 0;
    Buckets latency{}, sync{};
};

enum class Health : uint8_t {
    Up,      // it reported
    Silent,  // it did not, but a node that did is connected to it
    Down,
};

struct Sample {
    struct Node {
        Member member;
        Health health = Health::Down;
        std::string http;
        std::vector<uint64_t> unreached;
        Traffic traffic;
    };
    struct Keyspace {
        Copy copy;  // the best informed one; term 0 if no copy reported
        double commands = 0;
    };
    WallTime at;
    uint64_t generation = 0;  // of the catalogue that lists the nodes and keyspaces
    std::map<uint64_t, Node> nodes;
    std::map<std::string, Keyspace> keyspaces;
    Traffic total;
    Reports reports;
};

// Rates are measured against `before`, which also lists the nodes and keyspaces if no report has
// a catalogue that is as new.
Sample next_sample(const Sample& before, Reports reports, WallTime at);

// In microseconds, interpolated within a bucket, or 0 if nothing was counted.
uint64_t quantile(const Buckets& buckets, double q);

// /v1/openapi.json lists the fields. `self` is the node that sampled, or 0.
std::string sample_json(const Sample& sample, uint64_t self);
std::string total_json(const Sample& sample);

}  // namespace asterias::dashboard
