// edge/shared/gateway.h: the gateway of one shard, through which all doors run their commands. A
// command goes in as its words, and the reply comes out as a kv::Reply. For the clients of all
// doors, the gateway checks rights, enforces budgets and deadlines, lets blocking commands wait,
// holds commands back during a pause, and records them for MONITOR, SLOWLOG and INFO.
// Threading: one shard. It is destroyed after its doors.
#pragma once

#include <array>
#include <list>
#include <map>

#include "edge/shared/call.h"
#include "edge/shared/client.h"
#include "edge/shared/cluster/replication.h"
#include "edge/shared/cluster/slot_map.h"
#include "edge/shared/commands/info.h"
#include "edge/shared/commands/script_questions.h"
#include "edge/shared/commands/script_sources.h"
#include "edge/shared/commands/stamps.h"
#include "edge/shared/commands/waiting.h"
#include "edge/shared/feature.h"
#include "edge/shared/feed/notifications.h"
#include "edge/shared/feed/readers.h"
#include "edge/shared/feed/waiters.h"
#include "edge/shared/records/monitor.h"
#include "edge/shared/shares.h"
#include "edge/shared/trace/tracer.h"

namespace asterias::edge {

class Caller;

class Gateway final : public Context, private port::TurnHook {
public:
    // Everything passed by reference must outlive the gateway.
    Gateway(port::Shard& home, execute::Strategy& store, About node, Options settings,
            Registry& figures, const Log& parent);
    ~Gateway() override;

    GiveUp run(Call call, Answered done);
    // Refuses new calls. Running calls stop blocking, and end after drain_timeout at the latest.
    void drain();
    void tune(const Live& live);
    // Rechecks the rights of all clients after the users have changed or a token has expired.
    void review_users();
    limits::Uses uses() const;
    // Call this before a write that may add data. Returns false if the user is an application that
    // has reached its quota. The call also starts the measurements that decide this.
    bool admits_growth(const User& user) {
        if (user.has_quota()) [[unlikely]]
            note_growth(user.account);
        return !user.is_over_quota();
    }
    // Returns an ID above those of all earlier clients of the node. shard_of() extracts its shard.
    uint64_t new_client_id();
    // Returns null if this shard has no such client.
    Client* find(uint64_t id) const;

    // Returns the feature of this group of commands. The first call creates it with `make`.
    Feature& feature(resp::CommandGroup group, MakeFeature make);
    // Returns null for Redis commands, and for a feature that this gateway does not have.
    Feature* feature_of(const resp::CommandSpec& spec) const {
        return features_[std::to_underlying(spec.group)].get();
    }
    // Returns the feature that intercepts the request, or null if it goes straight to the store.
    // A feature that hands a request on gives itself as `after`.
    Feature* interceptor_of(const execute::Request& request, const Feature* after = nullptr) const;
    execute::Placers placers_for(uint64_t client, const kv::ClientRequest& identity);

    std::function<void()> on_tuned;  // called after tune() and review_users()
    // Set only on the first shard. It takes over an application whose Usage::is_watched is new.
    std::function<void(const AccountPtr&)> watch_quota;
    Tracer tracer{*this};
    Recorder recorder{*this};
    Info info{*this, recorder};
    CommandBudget command_budget{*this};
    ReplyBudget reply_budget{*this};
    TurnBudget turn_budget;
    Shares shares;
    Pause pause{*this, turn_budget};
    ScriptSources script_sources{*this};
    ScriptQuestions script_questions{*this};
    Waiters waiters{*this};
    Readers readers{*this};
    Notifications notifications{*this};
    SlotMap slots{*this, Side::Inside}, outside_slots{*this, Side::Outside};
    Replication replication{*this};
    Monitors monitors{*this};
    Stamps stamps{shard};
    Cursors cursors{about.node, shard.id(), options.cursors_max, options.cursors_bytes_max};
    size_t held_streams = 0;  // streams whose requests a feature holds back, to keep their order
    std::map<uint64_t, Client*> clients;  // by id

private:
    friend class Caller;
    void on_turn_end() override;
    void note_growth(const AccountPtr& account);

    static constexpr size_t kGroups = std::to_underlying(resp::CommandGroup::End);
    std::array<std::unique_ptr<Feature>, kGroups> features_;
    std::list<Caller> calls_, ended_calls_;
    uint64_t last_client_ = 0;
    bool draining_ = false;
    Timer drain_timer_{shard};

public:
    Anchor<Gateway> anchor{*this};
};

}  // namespace asterias::edge
