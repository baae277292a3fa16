// edge/etcd/methods.h: the methods of the etcd port, one row for each. Threading: immutable.
#pragma once

#include <array>
#include <map>

#include "base/bytes.h"
#include "base/metrics.h"
#include "base/result.h"
#include "proto/etcd/reflection.h"
#include "proto/etcd/requests.h"

namespace asterias::edge_etcd {

class EtcdCall;

struct Method {
    std::string_view name;   // the path of gRPC, or empty for a page
    std::string_view route;  // as JSON, behind /v3/; or the path of a page; or empty
    void (*run)(EtcdCall& call, const Bytes& request);
    Result<Bytes> (*request_from_json)(const Bytes& text);
    Result<std::string> (*response_to_json)(const Bytes& message);
    bool needs_login = true;
    size_t at_once = 0;  // how many requests of a stream run at a time; 0 if it is no stream
    const etcd::Table *request = nullptr, *response = nullptr;  // null if reflection leaves it out
    bool takes_one = false;                                     // only its responses are a stream

    etcd::Signature signature() const {
        return {name, request, response, at_once > 0 && !takes_one, at_once > 0};
    }
};

// Errors: Unimplemented, which names the command of Asterias if there is one; NotFound.
etcd::Answered<const Method*> find_method(std::string_view verb, std::string_view path,
                                          bool is_json);

// The metrics grpc_server_*, with the labels that etcd gives them. Threading: one shard. The
// registry belongs to all shards of the node.
class CallCounts {
public:
    // The counters of one method.
    class OfMethod {
    public:
        OfMethod(Registry& registry, const etcd::Signature& signature);
        void count_start() { started_.add(); }
        void count_end(etcd::Code code);

    private:
        static constexpr size_t kCodes = 17;

        Registry& registry_;
        const std::string labels_;
        Counter& started_;
        std::array<Counter*, kCodes> handled_{};
    };

    explicit CallCounts(Registry& registry) : registry_(registry) {}
    // Requires: the method is no page.
    OfMethod& of(const Method& method);

private:
    Registry& registry_;
    std::map<const Method*, OfMethod> methods_;
};

}  // namespace asterias::edge_etcd
