// edge/resp/rdb/sender.h: REPLCONF and SYNC, as redis-cli sends them for --rdb and --functions-rdb.
//
//     reply to SYNC = "$EOF:" {40 random digits} "\r\n" {RDB file} {the same digits}
//
// 1. An error before the first byte is an error reply. A later one closes the connection without
//    the final digits, so that the client cannot take a part of the file for the whole.
// 2. The next slice is read only when the client has taken most of the earlier ones.
// 3. The connection is closed after the file. No stream of writes follows, so no replica is served.
// Reference: getRDB() in redis-cli.c, and replication.c of Redis. Threading: one shard.
#pragma once

#include "edge/resp/context.h"

namespace asterias::edge_resp {

// What a connection has asked for with REPLCONF.
struct RdbWish {
    bool takes_end_mark = false;                 // capa eof
    bool wants_only_file = false;                // rdb-only 1
    bool has_keys = true, has_functions = true;  // rdb-filter-only
};

// Each of these answers the present command of the client.
void configure_rdb(Client& client, RdbWish& wish, const resp::Request& request);
void send_rdb(Client& client, const RdbWish& wish);

}  // namespace asterias::edge_resp
