// tool/spark/site.h: a cluster, as the commands of Spark see it. An error is an exit code, and its
// reason is printed already. Threading: one thread.
#pragma once

#include "tool/job/client.h"

namespace asterias::spark {

template <typename T>
using SparkOutcome = std::expected<T, int>;

inline const std::string kPrograms = "spark/", kMaster = "spark/master", kWorker = "spark/worker";

// The file that `up` leaves beside the profile. The secret lets its holder run code on the workers,
// so it is not stored where a user of the cluster could read it.
struct Pass {
    std::string secret, home;
    std::string masters;  // HOST:PORT for each node on which the master may run, with commas
};

class Site {
public:
    static SparkOutcome<Site> enter(const app::AccessOptions& access, const app::Caller& caller);

    app::JobClient& jobs() { return jobs_; }
    // The Redis ports of all nodes.
    const std::vector<port::Address>& nodes() const { return nodes_; }
    std::unexpected<int> fail(int code, const std::string& text) const {
        return std::unexpected(caller_.fail(code, text));
    }

    // `given` is the option --home.
    SparkOutcome<std::string> find_home(const std::string& given) const;
    SparkOutcome<bool> is_running(const std::string& name);
    SparkOutcome<Pass> read_pass() const;
    // Keeps the secret of an earlier pass.
    SparkOutcome<Pass> write_pass(std::string home, std::string masters) const;

private:
    Site(app::JobClient jobs, const app::Caller& caller)
        : jobs_(std::move(jobs)), caller_(caller) {}

    app::JobClient jobs_;
    app::Caller caller_;
    std::vector<port::Address> nodes_;
    std::string pass_path_;
};

// A program that runs launch.py with these first arguments. An empty secret turns no login on.
job::Spec program_of(const std::string& role, const Pass& pass, uint64_t memory_bytes);

}  // namespace asterias::spark
