#include "edge/shared/commands/backup.h"

#include "core/store/items.h"
#include "proto/resp/arguments.h"
#include "proto/resp/errors.h"

namespace asterias::edge {

std::variant<SpanAsked, Refused> translate_backup(const resp::CommandSpec& spec,
                                                  const resp::Request& request) {
    bool valid = true;
    const auto number = [&](size_t at, int64_t least, int64_t most) {
        const auto parsed = resp::integer_argument(request[at]);
        const int64_t* value = std::get_if<int64_t>(&parsed);
        valid = valid && value && *value >= least && *value <= most;
        return valid ? *value : 0;
    };
    kv::Command command;
    command.op = spec.id == resp::CommandId::AsteriasBackup ? kv::Op::Backup : kv::Op::Restore;
    command.keyspace = KeyspaceId(number(1, 1, INT32_MAX));
    command.generation = number(2, 0, INT64_MAX);
    size_t at = 3;
    if (command.op == kv::Op::Backup) {
        command.number = number(at++, 0, static_cast<int64_t>(kv::CutStep::Release));
        command.number2 = number(at++, 0, INT64_MAX);
    }
    if (!valid) return Refused{std::string(resp::kSyntaxError)};
    // The value arrives in several arguments, because it may be longer than value-bytes-max.
    BytesBuilder value(request.content_bytes());
    for (; at < request.size(); ++at)
        value.append(request[at].view());
    command.values.push_back(value.take());
    return SpanAsked{std::move(command)};
}

}  // namespace asterias::edge
