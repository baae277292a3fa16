// edge/application/holdings.h: the data of an application: its measurement for quotas, its
// deletion, and what its buckets hinder.
#pragma once

#include "edge/application/admin_runner.h"

namespace asterias::edge_application {

// The data of an application, which is its database, its virtual host, its bucket, and the topics
// with its prefix. Errors: those of AdminRunner.
// Threading: one shard. `admin_runner` outlives each task.
struct Owner {
    std::string name;
    uint16_t database = 0;
};

// The sizes are those of one replica, before compression.
struct Holdings {
    uint64_t keys = 0, key_bytes = 0;
    uint64_t queues = 0, messages = 0, queue_bytes = 0;
    uint64_t topics = 0, topic_bytes = 0;
    uint64_t files = 0, file_bytes = 0;  // the bytes include old versions and unfinished uploads
    bool has_bucket = false;

    uint64_t bytes() const { return key_bytes + queue_bytes + topic_bytes + file_bytes; }
};

port::Task<Result<Holdings>> measure(AdminRunner& admin_runner, Owner owner);
// Creates the virtual host and the bucket, unless they exist.
port::Task<Result<void>> provide(AdminRunner& admin_runner, Owner owner);
// After an error, another call continues the work. Requires: the application writes no more.
port::Task<Result<void>> erase(AdminRunner& admin_runner, Owner owner);

// What the buckets have that hinders the deletion or the creation of an application. Errors: those
// of AdminRunner. Threading: one shard. `admin_runner` outlives each task.

// Returns a sentence for each of the first versions that a legal hold or a retention keeps.
port::Task<Result<Words>> locked_files(AdminRunner& admin_runner, std::string bucket, WallTime now);

struct OtherBuckets {
    uint64_t count = 0;
    // The policies and ACLs that admit the application's user, and the rules that send events to
    // its queues and topics.
    Words grants{};
};
port::Task<Result<OtherBuckets>> other_buckets(AdminRunner& admin_runner, std::string application);

}  // namespace asterias::edge_application
