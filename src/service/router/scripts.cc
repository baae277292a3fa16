// Scripts that may leave their group, and the order of their connections (R8).
#include "core/store/leaving.h"
#include "facet/script/call.h"
#include "service/router/router.h"

namespace asterias::router {
namespace {

constexpr std::string_view kScriptOvertaken =
    "TRYAGAIN nothing was done: the script has used another partition, a queue or a topic for the "
    "first time, and later commands of its pipeline were under way; send it again";

}  // namespace

void Router::begin_script(Flight& f) {
    if (!catalogue_->has_crossing_scripts ||
        !(kv::runs_script(f.command) || std::ranges::any_of(f.command.batch, kv::runs_script)))
        return;
    if (habits_.stays(f.command, holders_.size() == 1)) {
        f.script = Script::Followed;
        ++followed_[f.stream.value].scripts;
    } else {
        f.script = Script::Alone;
        held_[f.stream].is_crossing = true;
    }
}

void Router::end_script(Flight& f) {
    if (std::exchange(f.script, Script::None) == Script::Alone) {
        held_.at(f.stream).is_crossing = false;
        return look_again(f.stream);
    }
    const auto followed = followed_.find(f.stream.value);
    if (--followed->second.scripts == 0) followed_.erase(followed);
}

void Router::note_follower(execute::StreamId stream, uint64_t serial) {
    if (const auto found = followed_.find(stream.value); found != followed_.end())
        found->second.last_serial = std::max(found->second.last_serial, serial);
}

// Returns true if the script has left its group. Its flight is resolved then.
bool Router::follow_script(Flight& f, const kv::Reply& reply) {
    const bool has_left = kv::leaves_group(reply);
    if (f.script == Script::Alone) held_.at(f.stream).served += shard_.clock().now() - f.begun;
    if (has_left || (f.script == Script::Alone && reply.kind != kv::Reply::Kind::Error))
        habits_.note(f.command, has_left);
    if (!has_left) return false;
    const bool is_last =
        f.script == Script::Alone ||
        (f.script == Script::Followed && followed_.at(f.stream.value).last_serial <= f.serial);
    mark_resolved(f);
    if (!is_last) {
        fail_later(std::move(f.done), kScriptOvertaken);
        return true;
    }
    Parked what{f.deadline, f.stream, std::move(f.command), std::move(f.done), std::move(f.demand)};
    what.has_left_group = true;
    park(f.serial, std::move(what));
    return true;
}

}  // namespace asterias::router
