// service/cluster/repair/verifier.h: compares the copies of a group and draws the conclusion: it
// stores a repair, which the Mender carries out, or a doubt, which `asterias why` shows. It also
// runs `asterias verify` and the scrub. Threading: shard 0.
#pragma once

#include <deque>

#include "service/cluster/limits.def"
#include "service/cluster/repair/comparer.h"
#include "wire/admin/verification.h"

namespace asterias::node {

// Stores what `change` makes of the newest ledger. `access` outlives the task. Errors: those of
// `change` and of ClusterAccess::change_catalogue().
port::Task<Result<void>> change_ledger(ClusterAccess& access,
                                       std::function<Result<void>(Ledger&)> change);
// The same for a change that cannot be refused. Returns whether the change was stored.
port::Task<bool> edit_ledger(ClusterAccess& access, std::function<void(Ledger&)> edit);

struct VerifyOrder {
    std::string keyspace;  // or empty for all
    bool report_only = false;
    std::optional<uint64_t> rate{};  // in the place of scrub-rate
    bool operator==(const VerifyOrder&) const = default;
};

class Verifier {
public:
    // The referenced objects outlive this one.
    Verifier(ClusterAccess& access, Comparer& comparer, ReplicaChanger& replicas,
             const RepairOptions& options, Log log)
        : access_(access),
          comparer_(comparer),
          replicas_(replicas),
          options_(options),
          log_(log.named("scrub")) {}

    struct Verified {
        admin::VerifiedKeyspace report;
        std::vector<ComparedCopy> awaited{};  // the copies that are being made anew
        uint64_t voters = 0;                  // that the group has afterwards
    };
    // With plan.notes_damage, faulty copies are repaired if the setting allows that. A damaged copy
    // is left to its node, which first reads it to see whether the whole engine is affected. With
    // `own_copy`, this node has done that.
    port::Task<Verified> verify(GroupId group, ComparePlan plan, bool own_copy = false);

    // The same order twice is one verification. Errors: NotFound, Conflict (not finalized), Limit.
    Result<admin::Verification> start(VerifyOrder order);
    // Ends the verifications that this node runs, and returns their number. Repairs continue.
    size_t cancel();
    // Of the verification with this id, or with 0 of the last one.
    port::Task<admin::Verification> progress(uint64_t id);

    // Until the node closes: the passes of the scrub, while this node leads the system group.
    port::Task<> scrub();
    // A doubt about the system group that could not be stored, because its leader may be wrong.
    const Doubt* own_doubt() const;

private:
    struct Run {
        uint64_t id = 0;
        VerifyOrder order;
        std::vector<std::pair<GroupId, Verified>> groups{};
        bool running = true, cancelled = false;
    };
    port::Task<Result<void>> order_repairs(Comparison found, bool own_copy);
    port::Task<Result<void>> move_system_lead(Comparison found);
    port::Task<> note_doubt(Comparison found, std::string what, std::string next);
    // Lets a feature check the content of equal replicas, and keeps a doubt while it finds a fault.
    // `feature` outlives the task.
    port::Task<admin::VerifiedKeyspace> check_content(const Feature& feature, GroupId group,
                                                      ComparePace pace,
                                                      admin::VerifiedKeyspace report);
    port::Task<> clear_doubt(GroupId group);
    port::Task<> carry_out(std::shared_ptr<Run> run);
    port::Task<> look_at_repair(GroupId group, Verified* verified);
    admin::Verification report_of(const Run& run) const;
    bool is_due(Instant started) const;
    port::Task<bool> scrub_pass();

    ClusterAccess& access_;
    Comparer& comparer_;
    ReplicaChanger& replicas_;
    const RepairOptions& options_;
    Log log_;
    std::deque<std::shared_ptr<Run>> runs_;
    std::optional<Doubt> own_doubt_;
    uint64_t doubted_generation_ = 0;
};

}  // namespace asterias::node
