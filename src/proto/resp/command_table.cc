#include "proto/resp/command_table.h"

#include <algorithm>
#include <array>
#include <numeric>

#include "base/ascii.h"
#include "base/check.h"
#include "proto/resp/arguments.h"
#include "proto/resp/errors.h"
#include "proto/resp/name_table.h"

namespace asterias::resp {
namespace {

using enum CommandId;
constexpr auto kConn = CommandGroup::Connection;
constexpr auto kGeneric = CommandGroup::Generic;
constexpr auto kMessaging = CommandGroup::PubSub;
constexpr auto kServer = CommandGroup::Server;
constexpr auto kTransactions = CommandGroup::Transactions;
constexpr auto kKeyed = CommandClass::Keyed;
constexpr auto kBatch = CommandClass::Batch;
constexpr auto kMessage = CommandClass::Message;
constexpr auto kSpan = CommandClass::Span;
constexpr auto kLocal = CommandClass::Local;
constexpr uint32_t kAlways = kLoading | kStale;
constexpr uint32_t kSession = kNoScript | kLoading | kStale;
constexpr uint32_t kSubscribing = kPubSub | kSession;
constexpr uint32_t kPublishing = kPubSub | kAlways | kFast;
constexpr uint32_t kEarly = kSession | kFast | kNoAuth | kAllowBusy;

// clang-format off
constexpr std::array<CommandSpec, kCommandCount> kListed = {{
    {Acl, "acl", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands about users and their rights", Acl},
    {AclCat, "acl|cat", -2, kSession, 0, 0, 0, kServer, kLocal, "Returns the categories of commands, or the commands of one", Acl},
    {AclDelUser, "acl|deluser", -3, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Removes users, and ends their connections on all nodes", Acl},
    {AclDryRun, "acl|dryrun", -4, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Tells whether a user may run a command", Acl},
    {AclGenPass, "acl|genpass", -2, kSession, 0, 0, 0, kServer, kLocal, "Returns a random password", Acl},
    {AclGetUser, "acl|getuser", 3, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns the rules of a user", Acl},
    {AclHelp, "acl|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", Acl},
    {AclList, "acl|list", 2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns all users with their rules", Acl},
    {AclLoad, "acl|load", 2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Replaces the stored users by those in aclfile", Acl},
    {AclLog, "acl|log", -2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns or forgets the latest refusals on this node", Acl},
    {AclSave, "acl|save", 2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Writes the stored users to aclfile, if that is set", Acl},
    {AclSetUser, "acl|setuser", -3, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Creates or changes a user on all nodes", Acl},
    {AclUsers, "acl|users", 2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns the names of all users", Acl},
    {AclWhoAmI, "acl|whoami", 2, kSession, 0, 0, 0, kServer, kLocal, "Returns the user of this connection", Acl},
    {Asking, "asking", 1, kFast, 0, 0, 0, kConn, kLocal, "Does nothing, because no node answers ASK", Asking},
    {AsteriasApply, "asterias.apply", 3, kWrite | kNoScript, 0, 0, 0, kServer, kLocal, "Runs the writes that a string holds as one transaction, and empties the string", AsteriasApply},
    {AsteriasBackup, "asterias.backup", -5, kReadOnly | kNoScript | kDangerous, 0, 0, 0, kServer, kSpan, "Reads a frozen view of a keyspace; only for the command asterias backup", AsteriasBackup},
    {AsteriasConsistency, "asterias.consistency", -1, kNoScript | kFast, 0, 0, 0, kConn, kLocal, "Shows or chooses how fresh the reads of this connection must be, and the quorums of its commands", AsteriasConsistency},
    {AsteriasEvidence, "asterias.evidence", 1, kNoScript | kFast, 0, 0, 0, kConn, kLocal, "Returns what is known of the last reply on this connection: its age, its quorum, and a token for its writes", AsteriasEvidence},
    {AsteriasFeed, "asterias.feed", -3, kReadOnly | kNoScript | kBlocking, 0, 0, 0, kServer, kLocal, "Returns the changes of a key, a prefix or a keyspace since a cursor, and can wait for them", AsteriasFeed},
    {AsteriasFence, "asterias.fence", -3, kNoScript | kFast, 0, 0, 0, CommandGroup::Lock, kLocal, "Runs a command, or the transaction that it is queued in, unless a later holder of the lock has used its token there", AsteriasFence},
    {AsteriasId, "asterias.id", 1, kNoScript | kFast, 0, 0, 0, kServer, kLocal, "Returns a unique ID that sorts by time, a UUID of version 7, without asking another node", AsteriasId},
    {AsteriasKeys, "asterias.keys", -2, kReadOnly | kNoScript, 0, 0, 0, kServer, kLocal, "Returns the partitions of a keyspace, or some keys of one of them", AsteriasKeys},
    {AsteriasRequest, "asterias.request", -3, kNoScript | kFast, 0, 0, 0, kConn, kLocal, "Runs a command, or the transaction that it is queued in, with a client ID and a sequence number, so that a repeated request takes effect only once", AsteriasRequest},
    {AsteriasRestore, "asterias.restore", -4, kWrite | kAdmin | kNoScript, 0, 0, 0, kServer, kSpan, "Fills a keyspace from a backup; only for the command asterias restore", AsteriasRestore},
    {AsteriasTime, "asterias.time", -1, kNoScript | kFast, 0, 0, 0, kServer, kLocal, "Returns a hybrid time stamp above the given one, and above all earlier ones of this connection", AsteriasTime},
    {AsteriasWith, "asterias.with", -3, kNoScript | kFast, 0, 0, 0, kConn, kLocal, "Runs one command with a choice of its own, as ASTERIAS.CONSISTENCY takes it", AsteriasWith},
    {Auth, "auth", -2, kEarly, 0, 0, 0, kConn, kLocal, "Authenticates the connection with a user name and a password, or with a password alone", Auth},
    {Client, "client", -2, 0, 0, 0, 0, kConn, kLocal, "Groups commands about client connections", Client},
    {ClientCaching, "client|caching", 3, kSession, 0, 0, 0, kConn, kLocal, "Says whether the keys of the next command are tracked, in the modes OPTIN and OPTOUT", Client},
    {ClientGetName, "client|getname", 2, kSession, 0, 0, 0, kConn, kLocal, "Returns the name given to this connection, if it has one", Client},
    {ClientGetRedir, "client|getredir", 2, kSession, 0, 0, 0, kConn, kLocal, "Returns the ID of the connection that receives the invalidations of this one", Client},
    {ClientHelp, "client|help", 2, kAlways, 0, 0, 0, kConn, kLocal, "Lists the subcommands", Client},
    {ClientId, "client|id", 2, kSession, 0, 0, 0, kConn, kLocal, "Returns the ID of this connection, which is unique on its node", Client},
    {ClientInfo, "client|info", 2, kSession, 0, 0, 0, kConn, kLocal, "Describes this connection in the format of CLIENT LIST", Client},
    {ClientKill, "client|kill", -3, kAdmin | kSession, 0, 0, 0, kConn, kLocal, "Disconnects clients of this node", Client},
    {ClientList, "client|list", -2, kAdmin | kSession, 0, 0, 0, kConn, kLocal, "Lists the clients of this node", Client},
    {ClientNoEvict, "client|no-evict", 3, kAdmin | kSession, 0, 0, 0, kConn, kLocal, "Accepts ON or OFF and does nothing, because there is no client eviction", Client},
    {ClientNoTouch, "client|no-touch", 3, kSession, 0, 0, 0, kConn, kLocal, "Keeps the reads of this connection from changing the idle time of keys, and their order of eviction", Client},
    {ClientPause, "client|pause", -3, kAdmin | kSession, 0, 0, 0, kConn, kLocal, "Delays all commands, or only writes, from all clients for a given time", Client},
    {ClientReply, "client|reply", 3, kSession, 0, 0, 0, kConn, kLocal, "Turns the replies to this connection on or off, or skips the next one", Client},
    {ClientSetInfo, "client|setinfo", 4, kSession, 0, 0, 0, kConn, kLocal, "Stores the name or version of the client library, for CLIENT LIST", Client},
    {ClientSetName, "client|setname", 3, kSession, 0, 0, 0, kConn, kLocal, "Gives this connection a name", Client},
    {ClientTracking, "client|tracking", -3, kSession, 0, 0, 0, kConn, kLocal, "Turns on or off the invalidations for a cache in the client", Client},
    {ClientTrackingInfo, "client|trackinginfo", 2, kSession, 0, 0, 0, kConn, kLocal, "Returns the options of CLIENT TRACKING for this connection", Client},
    {ClientUnblock, "client|unblock", -3, kAdmin | kSession, 0, 0, 0, kConn, kLocal, "Ends the wait of another client of this node, such as that of BLPOP", Client},
    {ClientUnpause, "client|unpause", 2, kAdmin | kSession, 0, 0, 0, kConn, kLocal, "Ends the effect of CLIENT PAUSE", Client},
    {Cluster, "cluster", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands for the clients of Redis Cluster", Cluster},
    {ClusterHelp, "cluster|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", Cluster},
    {ClusterInfo, "cluster|info", 2, kStale, 0, 0, 0, kServer, kLocal, "Returns the number of nodes, and of the slots that have a leader", Cluster},
    {ClusterKeySlot, "cluster|keyslot", 3, kStale, 0, 0, 0, kServer, kLocal, "Returns the slot of a key", Cluster},
    {ClusterMyId, "cluster|myid", 2, kStale, 0, 0, 0, kServer, kLocal, "Returns the ID of this node", Cluster},
    {ClusterNodes, "cluster|nodes", 2, kStale, 0, 0, 0, kServer, kLocal, "Returns a line for each node, with the slots that it leads", Cluster},
    {ClusterShards, "cluster|shards", 2, kStale, 0, 0, 0, kServer, kLocal, "Returns each node that leads slots, with those slots", Cluster},
    {ClusterSlots, "cluster|slots", 2, kStale, 0, 0, 0, kServer, kLocal, "Returns the ranges of slots, each with its leader", Cluster},
    {Command, "command", -1, kAlways, 0, 0, 0, kServer, kLocal, "Returns the arity, flags and key positions of all commands", Command},
    {CommandCount, "command|count", 2, kAlways, 0, 0, 0, kServer, kLocal, "Returns the number of commands, without subcommands", Command},
    {CommandDocs, "command|docs", -2, kAlways, 0, 0, 0, kServer, kLocal, "Returns the summaries and arguments of the given commands, or of all", Command},
    {CommandGetKeys, "command|getkeys", -4, kAlways, 0, 0, 0, kServer, kLocal, "Returns the keys among the arguments of a command", Command},
    {CommandHelp, "command|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", Command},
    {CommandInfo, "command|info", -2, kAlways, 0, 0, 0, kServer, kLocal, "Returns the arity, flags and key positions of the given commands, or of all", Command},
    {CommandList, "command|list", -2, kAlways, 0, 0, 0, kServer, kLocal, "Returns the names of all commands, or of those that match a filter", Command},
    {Config, "config", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands about the settings of this node", Config},
    {ConfigGet, "config|get", -3, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns the settings whose names match the given patterns", Config},
    {ConfigHelp, "config|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", Config},
    {ConfigResetStat, "config|resetstat", 2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Resets the counters that INFO and LATENCY HISTOGRAM report", Config},
    {ConfigSet, "config|set", -4, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Changes settings without saving them", Config},
    {DbSize, "dbsize", 1, kReadOnly | kFast, 0, 0, 0, kServer, kSpan, "Returns the number of keys in the database", DbSize},
    {Debug, "debug", -2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Pauses this connection (SLEEP), if enable-debug-command allows it", Debug},
    {Discard, "discard", 1, kSession | kFast | kAllowBusy, 0, 0, 0, kTransactions, kBatch, "Drops the commands queued since MULTI and stops watching keys", Discard},
    {Echo, "echo", 2, kAlways | kFast, 0, 0, 0, kConn, kLocal, "Sends the given string back", Echo},
    {Exec, "exec", 1, kSession | kSkipSlowlog, 0, 0, 0, kTransactions, kBatch, "Runs the commands queued since MULTI as one transaction, unless a watched key has changed", Exec},
    {FlushAll, "flushall", -1, kWrite | kDangerous, 0, 0, 0, kServer, kSpan, "Deletes all keys of all databases, one keyspace after the other", FlushAll},
    {FlushDb, "flushdb", -1, kWrite | kDangerous, 0, 0, 0, kServer, kSpan, "Deletes all keys of the database, one keyspace after the other", FlushDb},
    {Hello, "hello", -1, kEarly, 0, 0, 0, kConn, kLocal, "Selects the protocol version, and can also authenticate and name the connection", Hello},
    {Info, "info", -1, kAlways | kDangerous, 0, 0, 0, kServer, kLocal, "Returns the version, memory use, counters and other figures of this node", Info},
    {Keys, "keys", 2, kReadOnly | kDangerous, 0, 0, 0, kGeneric, kSpan, "Returns the keys of the database that match a pattern", Keys},
    {Latency, "latency", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands about the latency of this node", Latency},
    {LatencyDoctor, "latency|doctor", 2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns a readable summary of the slow commands on this node", Latency},
    {LatencyGraph, "latency|graph", 3, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Draws a chart of the durations recorded for an event", Latency},
    {LatencyHelp, "latency|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", Latency},
    {LatencyHistogram, "latency|histogram", -2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Counts the commands on this node by duration, in powers of two", Latency},
    {LatencyHistory, "latency|history", 3, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns the durations recorded for an event, with their times", Latency},
    {LatencyLatest, "latency|latest", 2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Returns the latest and the longest duration recorded for each event", Latency},
    {LatencyReset, "latency|reset", -2, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Deletes the durations recorded for the given events, or for all", Latency},
    {Lolwut, "lolwut", -1, kReadOnly | kFast, 0, 0, 0, kServer, kLocal, "Draws a starfish and shows the version of Asterias", Lolwut},
    {Memory, "memory", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands about memory use", Memory},
    {MemoryDoctor, "memory|doctor", 2, 0, 0, 0, 0, kServer, kLocal, "Reports which memory limits are nearly reached on this node", Memory},
    {MemoryHelp, "memory|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", Memory},
    {MemoryStats, "memory|stats", 2, 0, 0, 0, 0, kServer, kLocal, "Returns how much memory the clients of this node use", Memory},
    {MemoryUsage, "memory|usage", -3, kReadOnly, 2, 2, 1, kServer, kKeyed, "Estimates how many bytes a key and its value take in storage", Memory},
    {Module, "module", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands about the modules of Redis whose commands are built in", Module},
    {ModuleHelp, "module|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", Module},
    {ModuleList, "module|list", 2, kAdmin | kNoScript, 0, 0, 0, kServer, kLocal, "Returns the modules whose commands are built in, which is only ReJSON", Module},
    {Monitor, "monitor", 1, kAdmin | kSession, 0, 0, 0, kServer, kLocal, "Shows the commands that clients send to this node", Monitor},
    {Multi, "multi", 1, kSession | kFast | kAllowBusy, 0, 0, 0, kTransactions, kBatch, "Begins a transaction, whose commands are queued until EXEC", Multi},
    {Object, "object", -2, 0, 0, 0, 0, kGeneric, kLocal, "Groups commands about how a value is stored", Object},
    {ObjectEncoding, "object|encoding", 3, kReadOnly, 2, 2, 1, kGeneric, kKeyed, "Returns the encoding that Redis would use for the value at a key", Object},
    {ObjectFreq, "object|freq", 3, kReadOnly, 2, 2, 1, kGeneric, kKeyed, "Returns how often a key was used lately, if its keyspace evicts by an LFU policy", Object},
    {ObjectHelp, "object|help", 2, kAlways, 0, 0, 0, kGeneric, kLocal, "Lists the subcommands", Object},
    {ObjectIdleTime, "object|idletime", 3, kReadOnly, 2, 2, 1, kGeneric, kKeyed, "Returns the number of seconds since a key was last read or written", Object},
    {ObjectRefCount, "object|refcount", 3, kReadOnly, 2, 2, 1, kGeneric, kKeyed, "Returns 1 if the key exists", Object},
    {Ping, "ping", -1, kFast, 0, 0, 0, kConn, kLocal, "Returns PONG or the given string", Ping},
    {PSubscribe, "psubscribe", -2, kSubscribing, 0, 0, 0, kMessaging, kMessage, "Subscribes to all channels whose names match the given patterns", PSubscribe},
    {Publish, "publish", 3, kPublishing, 0, 0, 0, kMessaging, kMessage, "Sends a message to the subscribers of a channel on all nodes", Publish},
    {PubSub, "pubsub", -2, 0, 0, 0, 0, kMessaging, kMessage, "Groups commands about channels and their subscribers", PubSub},
    {PubSubChannels, "pubsub|channels", -2, kPubSub | kAlways, 0, 0, 0, kMessaging, kMessage, "Returns the channels that have subscribers", PubSub},
    {PubSubHelp, "pubsub|help", 2, kAlways, 0, 0, 0, kMessaging, kMessage, "Lists the subcommands", PubSub},
    {PubSubNumPat, "pubsub|numpat", 2, kPubSub | kAlways, 0, 0, 0, kMessaging, kMessage, "Returns the number of patterns that have subscribers", PubSub},
    {PubSubNumSub, "pubsub|numsub", -2, kPubSub | kAlways, 0, 0, 0, kMessaging, kMessage, "Returns the number of subscribers of each given channel", PubSub},
    {PubSubShardChannels, "pubsub|shardchannels", -2, kPubSub | kAlways, 0, 0, 0, kMessaging, kMessage, "Returns the shard channels that have subscribers", PubSub},
    {PubSubShardNumSub, "pubsub|shardnumsub", -2, kPubSub | kAlways, 0, 0, 0, kMessaging, kMessage, "Returns the number of subscribers of each given shard channel", PubSub},
    {PUnsubscribe, "punsubscribe", -1, kSubscribing, 0, 0, 0, kMessaging, kMessage, "Ends the subscriptions to the given patterns, or to all patterns", PUnsubscribe},
    {Quit, "quit", -1, kEarly, 0, 0, 0, kConn, kLocal, "Answers OK and closes the connection", Quit},
    {RandomKey, "randomkey", 1, kReadOnly, 0, 0, 0, kGeneric, kSpan, "Returns a random key of the database, each with the same probability", RandomKey},
    {ReadOnly, "readonly", 1, kAlways | kFast, 0, 0, 0, kConn, kLocal, "Lets this node pass the reads of a cluster client on to the leader, instead of answering MOVED", ReadOnly},
    {ReadWrite, "readwrite", 1, kAlways | kFast, 0, 0, 0, kConn, kLocal, "Ends the effect of READONLY", ReadWrite},
    {ReplConf, "replconf", -1, kAdmin | kSession | kAllowBusy, 0, 0, 0, kServer, kLocal, "Chooses what SYNC sends; only for redis-cli --rdb", ReplConf},
    {Reset, "reset", 1, kEarly, 0, 0, 0, kConn, kLocal, "Returns the connection to its initial state", Reset},
    {Role, "role", 1, kSession | kFast, 0, 0, 0, kConn, kLocal, "Returns master, with the other replicas of the keyspace default", Role},
    {Scan, "scan", -2, kReadOnly, 0, 0, 0, kGeneric, kSpan, "Returns some keys of the database, and a cursor to continue with", Scan},
    {Select, "select", 2, kAlways | kFast, 0, 0, 0, kConn, kLocal, "Chooses the database for the next commands of the connection", Select},
    {Sentinel, "sentinel", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands for the clients of Redis Sentinel", Sentinel},
    {SentinelCkQuorum, "sentinel|ckquorum", 3, kSession, 0, 0, 0, kConn, kLocal, "Tells whether this node reaches a majority", Sentinel},
    {SentinelGetMasterAddrByName, "sentinel|get-master-addr-by-name", 3, kSession, 0, 0, 0, kConn, kLocal, "Returns the address of a live node, which is the leader of the keyspace default if one is known", Sentinel},
    {SentinelHelp, "sentinel|help", 2, kSession, 0, 0, 0, kConn, kLocal, "Lists the subcommands", Sentinel},
    {SentinelMaster, "sentinel|master", 3, kSession, 0, 0, 0, kConn, kLocal, "Describes the node that is named as the master", Sentinel},
    {SentinelMasters, "sentinel|masters", 2, kSession, 0, 0, 0, kConn, kLocal, "Describes the master under each name of sentinel-masters", Sentinel},
    {SentinelMyId, "sentinel|myid", 2, kSession, 0, 0, 0, kConn, kLocal, "Returns the ID of this node", Sentinel},
    {SentinelReplicas, "sentinel|replicas", 3, kSession, 0, 0, 0, kConn, kLocal, "Returns an empty list, because every node takes writes", Sentinel},
    {SentinelSentinels, "sentinel|sentinels", 3, kSession, 0, 0, 0, kConn, kLocal, "Describes the other nodes as Sentinels", Sentinel},
    {SentinelSlaves, "sentinel|slaves", 3, kSession, 0, 0, 0, kConn, kLocal, "Returns an empty list, like SENTINEL REPLICAS", Sentinel},
    {SlowLog, "slowlog", -2, 0, 0, 0, 0, kServer, kLocal, "Groups commands about the slow log of this node", SlowLog},
    {SlowLogGet, "slowlog|get", -2, kAdmin | kAlways, 0, 0, 0, kServer, kLocal, "Returns the latest entries of the slow log of this node", SlowLog},
    {SlowLogHelp, "slowlog|help", 2, kAlways, 0, 0, 0, kServer, kLocal, "Lists the subcommands", SlowLog},
    {SlowLogLen, "slowlog|len", 2, kAdmin | kAlways, 0, 0, 0, kServer, kLocal, "Returns the number of entries in the slow log of this node", SlowLog},
    {SlowLogReset, "slowlog|reset", 2, kAdmin | kAlways, 0, 0, 0, kServer, kLocal, "Deletes all entries of the slow log of this node", SlowLog},
    {SPublish, "spublish", 3, kPublishing, 1, 1, 1, kMessaging, kMessage, "Sends a message to the subscribers of a shard channel on all nodes", SPublish},
    {SSubscribe, "ssubscribe", -2, kSubscribing, 1, -1, 1, kMessaging, kMessage, "Subscribes to the given shard channels", SSubscribe},
    {Subscribe, "subscribe", -2, kSubscribing, 0, 0, 0, kMessaging, kMessage, "Subscribes to the given channels", Subscribe},
    {SUnsubscribe, "sunsubscribe", -1, kSubscribing, 1, -1, 1, kMessaging, kMessage, "Ends the subscriptions to the given shard channels, or to all shard channels", SUnsubscribe},
    {Sync, "sync", 1, kAdmin | kNoScript, 0, 0, 0, kServer, kLocal, "Sends all keys and functions as an RDB file; only for redis-cli --rdb", Sync},
    {Time, "time", 1, kAlways | kFast, 0, 0, 0, kServer, kLocal, "Returns the current time on this node", Time},
    {Unsubscribe, "unsubscribe", -1, kSubscribing, 0, 0, 0, kMessaging, kMessage, "Ends the subscriptions to the given channels, or to all channels", Unsubscribe},
    {Unwatch, "unwatch", 1, kSession | kFast | kAllowBusy, 0, 0, 0, kTransactions, kBatch, "Stops watching all keys", Unwatch},
    {Wait, "wait", 3, 0, 0, 0, 0, kConn, kLocal, "Waits until a number of replicas have the writes of this connection on disk, and returns their number", Wait},
    {WaitAof, "waitaof", 4, 0, 0, 0, 0, kConn, kLocal, "Waits like WAIT, and returns 1 if a disk has the writes, and the number of replicas", WaitAof},
    {Watch, "watch", -2, kSession | kFast | kAllowBusy, 1, -1, 1, kTransactions, kBatch, "Makes the next EXEC run only if the given keys have not changed", Watch},
#define ROW(number, id, name, arity, flags, first, last, step, count_at, level, group, syntax, summary) \
    {id, name, arity, flags, first, last, step, CommandGroup::group, kKeyed, summary, id, count_at, number},
#include "facet/all/commands.def"
}};
// clang-format on

// The row of a facet names no container. A subcommand belongs to the command before it, and the
// gateway answers HELP.
constexpr auto kTable = [] {
    auto table = kListed;
    for (size_t i = 1; i < table.size(); ++i) {
        CommandSpec& spec = table[i];
        if (spec.is_subcommand() || spec.short_name() == spec.name) continue;
        spec.container = table[i - 1].container;
        table[static_cast<size_t>(spec.container)].by = kLocal;
        if (spec.short_name() == "help") spec.by = kLocal;
    }
    return table;
}();

constexpr bool table_is_in_order() {
    for (size_t i = 0; i < kTable.size(); ++i) {
        if (static_cast<size_t>(kTable[i].id) != i) return false;
        const auto& container = kTable[static_cast<size_t>(kTable[i].container)];
        if (kTable[i].is_subcommand() && !kTable[i].name.starts_with(container.name)) return false;
    }
    return true;
}
static_assert(table_is_in_order(), "a row stands at its id");

constexpr size_t kSlots = 1024;
using Names = NameTable<kSlots>;
constexpr Names kNames{kTable};

// What Redis prints with %.*s: up to a zero byte, at most `most` bytes.
std::string_view shown(const Bytes& argument, size_t most) {
    const std::string_view text = argument.view().substr(0, most);
    return text.substr(0, text.find('\0'));
}

constexpr size_t kShownMost = 128;

CommandRefused unknown_command(const Request& request) {
    const auto* known = find_unsupported(request[0].view());
    if (known && known->name.find('|') == std::string_view::npos) return {not_supported(*known)};
    std::string arguments;
    for (size_t i = 1; i < request.size() && arguments.size() < kShownMost; ++i) {
        const auto argument = shown(request[i], kShownMost - arguments.size());
        arguments.append("'").append(argument).append("' ");
    }
    std::string text = "ERR unknown command '";
    text.append(shown(request[0], kShownMost)).append("', with args beginning with: ");
    return {text + arguments};
}

CommandRefused unknown_subcommand(const CommandSpec& container, const Request& request) {
    const std::string name = std::string(container.name) + '|' + request[1].str();
    if (const auto* known = find_unsupported(name)) return {not_supported(*known)};
    const std::string upper = upper_case(container.name);
    std::string text = "ERR unknown subcommand '";
    text.append(shown(request[1], kShownMost)).append("'. Try ").append(upper).append(" HELP.");
    return {text};
}

}  // namespace

std::span<const CommandSpec, kCommandCount> command_table() { return kTable; }

const CommandSpec& command_spec(CommandId id) { return kTable[static_cast<size_t>(id)]; }

std::span<const CommandSpec> subcommands(const CommandSpec& container) {
    const size_t first = static_cast<size_t>(container.id) + 1;
    size_t end = first;
    while (end < kTable.size() && kTable[end].is_subcommand() &&
           kTable[end].container == container.id)
        ++end;
    return std::span<const CommandSpec>(kTable).subspan(first, end - first);
}

size_t top_level_count() {
    return static_cast<size_t>(
        std::ranges::count_if(kTable, [](const CommandSpec& s) { return !s.is_subcommand(); }));
}

const CommandSpec* find_command(std::string_view name) { return kNames.find(kTable, name); }

namespace {

bool combines_sorted_sets(const CommandSpec& spec) {
    return spec.group == CommandGroup::SortedSet && !spec.name.ends_with("mpop");
}

CommandRefused wrong_count(const CommandSpec& spec) {
    if (combines_sorted_sets(spec))
        return {"ERR at least 1 input key is needed for '" + std::string(spec.name) + "' command"};
    return {"ERR numkeys should be greater than 0"};
}

// The keys behind STORE and STOREDIST, among the options that follow the required arguments.
void add_geo_targets(const CommandSpec& spec, const Request& request, std::vector<size_t>& keys) {
    for (auto i = static_cast<size_t>(-spec.arity); i + 1 < request.size(); ++i) {
        const std::string_view word = request[i].view();
        if (equals_ignoring_case("store", word) || equals_ignoring_case("storedist", word))
            keys.push_back(++i);
        if (equals_ignoring_case("count", word)) ++i;
    }
}

std::variant<std::vector<size_t>, CommandRefused> keys_of_script(const CommandSpec& spec,
                                                                 const Request& request) {
    constexpr size_t kFirst = 3;
    const auto counted = integer_argument(request[kFirst - 1]);
    if (const auto* error = std::get_if<ArgumentError>(&counted))
        return CommandRefused{spec.name.starts_with("fcall") ? "ERR Bad number of keys provided"
                                                             : error->text};
    const int64_t count = std::get<int64_t>(counted);
    if (count < 0) return CommandRefused{"ERR Number of keys can't be negative"};
    if (static_cast<size_t>(count) > request.size() - kFirst)
        return CommandRefused{"ERR Number of keys can't be greater than number of args"};
    std::vector<size_t> keys(static_cast<size_t>(count));
    for (size_t i = 0; i < keys.size(); ++i)
        keys[i] = kFirst + i;
    return keys;
}

// The keys behind STORE. That word may also be the argument of another option.
void add_sort_targets(const Request& request, std::vector<size_t>& keys) {
    for (size_t i = 2; i + 1 < request.size(); ++i) {
        const std::string_view word = request[i].view();
        if (equals_ignoring_case("store", word)) keys.push_back(++i);
        if (equals_ignoring_case("by", word) || equals_ignoring_case("get", word)) ++i;
        if (equals_ignoring_case("limit", word)) i += 2;
    }
}

std::variant<std::vector<size_t>, CommandRefused> keys_of_pairs(const Request& request) {
    const auto counted = integer_argument(request[1]);
    const int64_t* count = std::get_if<int64_t>(&counted);
    if (!count || *count < 1 || *count > INT32_MAX)
        return CommandRefused{"ERR invalid numkeys value"};
    if (static_cast<size_t>(*count) > (request.size() - 2) / 2)
        return CommandRefused{"ERR wrong number of key-value pairs"};
    std::vector<size_t> keys(static_cast<size_t>(*count));
    for (size_t i = 0; i < keys.size(); ++i)
        keys[i] = 2 + 2 * i;
    return keys;
}

// The word STREAMS may also be the name of a group or of a consumer.
std::variant<std::vector<size_t>, CommandRefused> listed_streams(const Request& request) {
    size_t at = 1;
    for (; at < request.size() && !equals_ignoring_case("streams", request[at].view()); ++at) {
        const std::string_view word = request[at].view();
        if (equals_ignoring_case("group", word)) at += 2;
        if (equals_ignoring_case("count", word) || equals_ignoring_case("block", word) ||
            equals_ignoring_case("claim", word))
            ++at;
    }
    if (++at >= request.size() || (request.size() - at) % 2 != 0)
        return CommandRefused{std::string(kSyntaxError)};
    std::vector<size_t> keys((request.size() - at) / 2);
    std::iota(keys.begin(), keys.end(), at);
    return keys;
}

}  // namespace

std::variant<std::vector<size_t>, CommandRefused> key_positions(const CommandSpec& spec,
                                                                const Request& request) {
    if (spec.lists_streams()) return listed_streams(request);
    if (spec.runs_script()) return keys_of_script(spec, request);
    if (spec.id == CommandId::MSetEx) return keys_of_pairs(request);
    std::vector<size_t> keys;
    const auto n = static_cast<int64_t>(request.size());
    const int64_t last = spec.last_key < 0 ? n + spec.last_key : spec.last_key;
    for (int64_t i = spec.first_key; i > 0 && i <= last && i < n; i += spec.key_step)
        keys.push_back(static_cast<size_t>(i));
    if (spec.id == CommandId::GeoRadius || spec.id == CommandId::GeoRadiusByMember)
        add_geo_targets(spec, request, keys);
    if (spec.id == CommandId::Sort) add_sort_targets(request, keys);
    if (!spec.count_at) return keys;
    const auto at = static_cast<size_t>(spec.count_at);
    const auto count = integer_argument(request[at]);
    if (const auto* error = std::get_if<ArgumentError>(&count))
        return combines_sorted_sets(spec) ? CommandRefused{error->text} : wrong_count(spec);
    const int64_t counted = std::get<int64_t>(count);
    if (counted < 1) return wrong_count(spec);
    if (counted >= n - spec.count_at)
        return CommandRefused{spec.name == "sintercard"
                                  ? "ERR Number of keys can't be greater than number of args"
                                  : std::string(kSyntaxError)};
    for (int64_t i = 1; i <= counted; ++i)
        keys.push_back(at + static_cast<size_t>(i));
    return keys;
}

std::string wrong_arity(const CommandSpec& spec) {
    return "ERR wrong number of arguments for '" + std::string(spec.name) + "' command";
}

// `spec` is the row that the first word names, or null.
[[gnu::noinline]] static std::variant<const CommandSpec*, CommandRefused> resolve_from(
    const CommandSpec* spec, const Request& request) {
    if (!spec || spec->is_subcommand()) return unknown_command(request);
    const auto children = subcommands(*spec);
    if (!children.empty() && request.size() > 1) {
        const auto it = std::ranges::find_if(children, [&](const CommandSpec& child) {
            return equals_ignoring_case(child.short_name(), request[1].view());
        });
        if (it == children.end()) return unknown_subcommand(*spec, request);
        spec = &*it;
    }
    if (!spec->arity_fits(request.size())) return CommandRefused{wrong_arity(*spec)};
    return spec;
}

std::variant<const CommandSpec*, CommandRefused> resolve_command(const Request& request) {
    CHECK(!request.empty(), "the parser skips empty requests");
    const CommandSpec* spec = kNames.find(kTable, request[0].view());
    // The subcommands of a command follow its row.
    const bool is_plain =
        spec && spec != &kTable.back() && !spec->is_subcommand() && !spec[1].is_subcommand();
    if (is_plain && spec->arity_fits(request.size())) return spec;
    return resolve_from(spec, request);
}

}  // namespace asterias::resp
