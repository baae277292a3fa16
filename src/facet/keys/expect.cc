// ASTERIAS.EXPECT, a condition that makes a transaction take effect completely or not at all, once.
#include "core/store/calls.h"
#include "core/store/command.h"
#include "facet/keys/operations.h"
#include "facet/string/text.h"

namespace asterias::kv {

bool makes_errors_fatal(const Command& command) {
    const CallRow* row = command.op == Op::Call ? find_call(command.number) : nullptr;
    return row && row->errors_are_fatal;
}

Reply expect_text(Run& run) {
    if (run.has_other_type(Type::String)) return Reply::error(kWrongType);
    const Record* record = run.live(0);
    const Bytes& expected = run.c.values[0];
    const bool holds =
        record ? text_size(*record) == expected.size() && read_text(run, 0, *record) == expected
               : expected.empty();
    return holds ? Reply::ok() : Reply::error(kUnexpected);
}

}  // namespace asterias::kv
