// facet/job/job_test_bench.h: a job store whose leases the test ends explicitly.
#pragma once

#include "core/store/lease.h"
#include "facet/all/kv_test_store.h"
#include "facet/job/store.h"
#include "wire/json/json.h"

namespace asterias::job {

struct Bench {
    kv::Store store;

    kv::Reply run(resp::CommandId command, const std::vector<std::string>& texts) {
        const auto request = read_request(command, kv::bytes_of_all(texts));
        return request ? store.run(command_of(*request)) : kv::error_of(request.error().context);
    }
    json::Value show(const std::string& name) {
        return json::parse_or_null(run(resp::CommandId::JobShow, {name}).text.view());
    }
    // Sends the exchange with the next sequence number of its session.
    JobAssignments exchange(Exchange& sent) {
        ++sent.sequence;
        return members::decode<JobAssignments>(store.run(command_of(sent)).text).value();
    }
    void end_lease(const std::string& id) {
        store.run(kv::timer_command(kv::Facet::Jobs, Bytes::copy(id)));
    }
    void lose(const Exchange& last) {
        end_lease(std::to_string(last.session) + "." + std::to_string(last.sequence));
    }
    void pass(int64_t ms) {
        store.now_ms += ms;
        end_lease(std::string(kTimerLease));
    }
};

inline Exchange session_of(uint64_t node, uint64_t session, uint64_t copies = 3) {
    return {node, session, 0, {true, false, 1024 * kMebibyte, copies, {}, "h", 1000}, {1, 2, 3}};
}

}  // namespace asterias::job
