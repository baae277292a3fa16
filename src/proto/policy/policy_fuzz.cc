// A policy, whose last line is also the key, the headers and the ACL that it is asked about.
#include "base/check.h"
#include "proto/policy/acl.h"
#include "proto/policy/policy.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    const size_t end = std::min(text.rfind('\n'), size);
    const std::string_view line = text.substr(std::min(end + 1, size));
    const policy::Acl acl = policy::Acl::parse(line);
    CHECK(policy::Acl::parse(acl.text()) == acl, "an ACL is read as it was written");
    std::ignore = policy::Network::parse(line);
    std::ignore = policy::second_in(line);
    std::ignore = policy::Policy::parse_for_session(text.substr(0, end));

    const auto parsed = policy::Policy::parse(text.substr(0, end));
    if (!parsed) return 0;
    std::ignore = parsed->check_resources("b");
    policy::Sender sender{.user = "ann"};
    sender.describe("10.0.0.1", true, 1'000'000'000);
    sender.add_header("referer", line);
    const policy::Question one{policy::Action::GetObject, "b", line};
    const policy::Question all{policy::Action::GetObject, "b", line.substr(0, 2), true};
    policy::Inquiry of_one{sender, one}, of_all{sender, all};
    const policy::Truth denies_one = parsed->evaluate(of_one).denies;
    const policy::Truth denies_all = parsed->evaluate(of_all).denies;
    CHECK(denies_one != policy::Truth::Yes || denies_all != policy::Truth::No,
          "a prefix does not get past the Deny of one of its keys");
    return 0;
}
