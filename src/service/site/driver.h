// service/site/driver.h: this node's part in a pair of sites.
//
// 1. The leader of `system` greets the other site, and does the work of each phase.
// 2. Every node answers the other site, and takes the orders of operators.
// 3. Every node refuses writes while the catalogue says so, and as soon as it has itself seen a
//    later epoch, because the catalogue may lack a majority.
// 4. Without another site, nothing runs.
// Errors of the orders: Conflict, InvalidArgument, and those of ClusterAccess::change_catalogue().
// Threading: shard 0.
#pragma once

#include <functional>
#include <memory>

#include "base/log.h"
#include "base/metrics.h"
#include "core/stream/types.h"
#include "port/shard.h"
#include "service/site/link.h"
#include "wire/admin/nodes.h"
#include "wire/admin/status.h"

namespace asterias::node {
class CallTable;
class ClusterServices;
}  // namespace asterias::node
namespace asterias::stream {
class LocalSource;
}

namespace asterias::site {

class Driver {
public:
    // The referenced objects outlive this one.
    Driver(node::ClusterServices& cluster, node::CallTable& calls, stream::LocalSource& stream,
           Registry& registry, Log log);
    ~Driver();

    // Call these three before the node starts.
    void set_link(std::unique_ptr<Link> link);
    // The ports present the certificate of the setting tls-cert.
    void use_own_certificate();
    // `changed` runs after takes_writes() has changed.
    void on_change(std::function<void()> changed);

    void on_catalogue();
    // Asks whether the other site was promoted, for at most kStartWaitMax. Await it after the node
    // has started, and before its ports open.
    port::Task<> check_in();
    void close();

    bool takes_writes() const;
    bool needs_tls() const;
    // Answers an encoded Request of the other site.
    port::Task<Result<Bytes>> answer(Bytes request);
    port::Task<admin::Site> status();

    // What the operator may say about the two Contacts. Empty members stay as they are.
    struct Places {
        std::vector<std::string> own{}, peer{};
        std::string authority{};
    };
    // Returns the text of a token. An earlier one that was not used becomes invalid.
    port::Task<Result<std::string>> invite(Places places);
    port::Task<Result<>> set(Places places);
    // These four return when the order is recorded, and status() shows how it goes on.
    port::Task<Result<>> promote(bool force);
    port::Task<Result<>> cancel();
    port::Task<Result<>> follow_anew();
    port::Task<Result<>> remove(bool force);
    // These three change nothing, and ask the other site. An operator's order needs their consent.
    port::Task<Result<admin::Plan>> check_promotion(bool force, bool needs_master_keys);
    port::Task<admin::Plan> check_following(bool force);
    // Errors: Conflict, if the other site may be unable to read the newest formats.
    port::Task<Result<>> check_finalizing();
    // Returns the moment at which this site was promoted last. Errors: also NotFound.
    port::Task<Result<stream::Moment>> promoted_moment();

private:
    class Impl;
    const std::unique_ptr<Impl> impl_;
};

// Returns 64 random hexadecimal digits.
std::string draw_secret(port::Entropy& entropy);
// Splits "host:port,host:port". Errors: InvalidArgument.
Result<std::vector<std::string>> read_addresses(std::string_view text);

}  // namespace asterias::site
