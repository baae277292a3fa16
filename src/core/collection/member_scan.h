// core/collection/member_scan.h: HSCAN, SSCAN and ZSCAN, and the arguments of HRANDFIELD,
// SRANDMEMBER and ZRANDMEMBER.
#pragma once

#include <functional>

#include "core/collection/members.h"

namespace asterias::kv {

// The reply of a scan. `shown`: a member's value as the client sees it; null: only names are shown.
Reply scan_members(Run& run, Type type, Members::Values values,
                   const std::function<Reply(const Bytes&)>& shown);
// The same for a type that reads its members itself, as Members::scan() does.
using MemberScan = std::function<std::vector<Member>(Collection&, uint64_t& cursor, size_t count)>;
Reply scan_members(Run& run, Type type, const MemberScan& scan,
                   const std::function<Reply(const Bytes&)>& shown);

// [count [WITH...]]: a negative count allows repetitions.
struct Chosen {
    bool list = false;  // a count was given
    bool distinct = true;
    bool values = false;
    size_t count = 1;
};
// `with`: the word that asks for values, lower case; empty: there is none. An error, or nothing.
std::optional<Reply> parse_chosen(const std::vector<Bytes>& arguments, std::string_view with,
                                  Chosen& chosen);

}  // namespace asterias::kv
