// tool/job/client.h: starts, follows and stops programs through the Redis port of any node. Each
// request may be repeated, so the client goes on at another node when one is lost.
// An error is an exit code, and its reason is printed already. Threading: one thread.
#pragma once

#include <functional>

#include "client/link.h"
#include "facet/job/spec.h"
#include "wire/admin/status.h"
#include "wire/json/json.h"

namespace asterias::app {

class JobClient {
public:
    template <typename T>
    using JobOutcome = std::expected<T, int>;
    struct Following {
        bool waits = true;      // until the program has ended; else only for what is stored
        bool confirms = false;  // for a program with Spec::is_followed
        // SIGINT, SIGTERM and a closed output stop the program, and a second signal kills it.
        bool passes_signals = false;
        bool names_copies = false;  // each line begins with the number of its copy
        // If this is set, it receives the output instead of standard output and standard error.
        std::function<void(uint64_t copy, bool is_error, std::string_view bytes)> take{};
    };

    JobClient(RetryingLink link, const Caller& caller) : link_(std::move(link)), caller_(caller) {}
    static JobOutcome<JobClient> make(const AccessOptions& access, const Caller& caller);
    // A name that no other program has, such as python3-5f3a9c for /usr/bin/python3.
    static std::string name_for(std::string_view command);

    // kCheckFailed: a program of this name has not ended. kRefused: no node can ever run it.
    JobOutcome<void> start(const std::string& name, job::Spec spec);
    JobOutcome<void> schedule(const std::string& name, const std::string& when, job::Spec spec);
    // The document of JOB.SHOW, or a null value if there is no such program. It has `state`
    // (waiting, running, scheduled, stopping or ended), `exit_code`, `reason`, and `copies` with
    // `copy`, `state` (waiting, starting, running, listening, stopping or ended), `node`, `host`,
    // `ports`, `restarts`, `exit_code` and `reason`.
    JobOutcome<json::Value> show(const std::string& name);
    // The document of JOB.LIST with all its pages: `programs` as in show(), and `nodes`.
    JobOutcome<json::Value> list(const std::string& prefix, bool with_ended);
    // Prints the output. Returns the document of show() from behind the last byte.
    JobOutcome<json::Value> follow(const std::string& name, const Following& how);
    // Returns that document once `holds` is true of it, or the program has ended. kFailed: the
    // time is up.
    JobOutcome<json::Value> wait_until(const std::string& name, Duration patience,
                                       const std::function<bool(const json::Value&)>& holds);
    // Does not wait for the end. Returns false if the program had ended, or does not exist.
    JobOutcome<bool> kill(const std::string& name, bool at_once = false);
    // Forgets a program that has ended, with its output.
    JobOutcome<bool> remove(const std::string& name);
    // Deletes the directories of this name on all nodes, and forgets its program. kCheckFailed:
    // that program has not ended. kFailed: a node that was down may still have a directory.
    JobOutcome<void> erase(const std::string& name);

    // The members of the cluster, as the node at doors().present() sees them.
    JobOutcome<admin::NodeStatus> cluster_status();
    RedisDoors& doors() { return link_.doors(); }

private:
    JobOutcome<resp::Value> ask(RespClient::Command command) {
        return explained(link_.ask(std::move(command)));
    }
    JobOutcome<resp::Value> explained(Result<resp::Value> reply) const;
    JobOutcome<void> submit(RespClient::Command command, job::Spec spec);

    RetryingLink link_;
    Caller caller_;
};

}  // namespace asterias::app
