#include "app/cli/port_operation.h"

namespace asterias::app {

Replied checked(Result<resp::Value> reply, Effect effect, const Caller& caller) {
    if (!reply && effect == Effect::Reads)
        return std::unexpected(caller.fail(kUnreachable, reply.error().context));
    if (!reply)
        return std::unexpected(caller.fail(
            kFailed, reply.error().context + "; the change may or may not have been made"));
    if (!reply->is_error()) return std::move(*reply);
    const std::string text = reply->text.str();
    if (text.starts_with("ERR ") && !text.contains("upgrade finalize"))
        return std::unexpected(caller.fail(kUsage, text.substr(4)));
    const bool is_missing = text.starts_with("NOTFOUND ") || text.starts_with("NOLEASE ") ||
                            text.starts_with("COMPACTED ");
    return std::unexpected(caller.fail(is_missing ? kCheckFailed : exit_code_of(*reply), text));
}

}  // namespace asterias::app
