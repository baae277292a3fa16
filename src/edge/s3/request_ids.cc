#include "edge/s3/request_ids.h"

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/hash.h"
#include "base/text.h"

namespace asterias::edge_s3 {

// Each start of each shard counts from a number of its own.
RequestIds::RequestIds(const edge::Context& gateway)
    : gateway_(gateway),
      host_("node-" + std::to_string(gateway.about.node)),
      next_(stable_hash(host_ + big_endian(gateway.shard.id().value) +
                        big_endian(gateway.shard.clock().wall().millis()))) {}

std::string RequestIds::assign(edge_web::Exchange& exchange) {
    std::string id = upper_case(to_hex(big_endian(next_++)));
    exchange.add_field("x-amz-request-id", id);
    exchange.add_field("x-amz-id-2", host_);
    return id;
}

// The query stays out of the log, because a presigned URL is a secret.
void RequestIds::log(const std::string& id, const http::Head& head, const s3::Fault& fault) {
    const Log out = gateway_.log.named("s3");
    const bool warns = fault.status >= 500 && fault.status != 501 &&
                       (!warned_at_ || gateway_.now() - *warned_at_ >= seconds(1));
    if (!warns && !out.debug_enabled()) return;
    std::string line =
        without_controls("request " + id + ", " + head.method + " " + head.path.substr(0, 256) +
                         ", failed with " + std::string(fault.code) + ": " + fault.message);
    if (!warns) return out.debug(std::move(line));
    warned_at_ = gateway_.now();
    out.warn(std::move(line));
}

}  // namespace asterias::edge_s3
