// The route by which asterias restore pauses a cluster, and releases it.
#include "app/admin/command.h"
#include "service/cluster/recovery/pause.h"
#include "service/cluster/services.h"

namespace asterias::app {
namespace {

AdminReply show_pause(const AdminTarget& target, const Arguments& arguments) {
    const auto recorded = CO_TRY(co_await target.access.read_record());
    const auto pause = pause_of(recorded.catalogue);
    json::Object reply;
    reply.add("paused", pause.has_value());
    if (pause) reply.add("clock_ms", pause->clock_ms).add("origin", pause->origin);
    if (arguments.flag("obstacles")) {
        const auto obstacles = co_await node::obstacles_to_pause(target.access);
        reply.add("obstacles", json::Array::of(obstacles));
    }
    co_return reply;
}

AdminReply answer_pause(const AdminTarget& target, const Arguments& arguments) {
    constexpr size_t kOriginBytesMost = 64;
    const uint64_t clock_ms = CO_TRY(arguments.number("clock_ms"));
    if (clock_ms == 0 || arguments.text("origin").size() > kOriginBytesMost)
        co_return fail(Errc::InvalidArgument,
                       "clock_ms takes the time of a backup, and origin the ID of a cluster");
    // A time in the future would let data expire early.
    const catalogue::Pause pause{
        static_cast<int64_t>(std::min<uint64_t>(clock_ms, target.access.wall().millis())),
        arguments.text("origin")};
    CO_TRY(co_await node::begin_pause(target.access, pause));
    target.cluster.log().info("the cluster is paused for a restore");
    co_return json::Object().add("paused", true);
}

AdminReply answer_pause_release(const AdminTarget& target, const Arguments&) {
    CO_TRY(co_await node::end_pause(target.access));
    target.cluster.log().info("the pause of the cluster is released");
    co_return json::Object().add("paused", false);
}

}  // namespace

AdminCommand pause_command() {
    return {
        .name = "pause",
        .help = "The pause of a restored cluster, for asterias restore",
        .http_only = true,
        .operations = {
            {.help = "Show whether the cluster is paused",
             .parameters = {{.name = "obstacles",
                             .type = Parameter::Type::Flag,
                             .help = "List what would prevent a pause"}},
             .handler = show_pause},
            {.name = "begin",
             .help = "Stop all expiry, and all work that acts outside the cluster",
             .changes = true,
             .parameters = {{.name = "clock_ms", .help = "Time of the backup, in ms since 1970"},
                            {.name = "origin", .help = "ID of the cluster that was saved"}},
             .handler = answer_pause},
            {.name = "release",
             .help = "End the pause; only asterias restore --release also starts PostgreSQL",
             .changes = true,
             .handler = answer_pause_release}}};
}

}  // namespace asterias::app
