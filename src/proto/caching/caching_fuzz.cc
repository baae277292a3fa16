// A request, followed by two responses: one to store, and one that updates it. Whatever their
// headers are, nothing personal is shared, and nothing is used for longer than the policy allows.
#include "base/check.h"
#include "proto/caching/response.h"
#include "proto/http/request.h"

using namespace asterias;
using namespace asterias::caching;

namespace {

constexpr uint64_t kBodyBytes = 10;
constexpr int64_t kWall = 1'700'000'000;

bool read_message(std::string_view text, size_t& at, bool is_response, http::Message& to) {
    const auto head = http::HeadScanner().next(text, at, 4096, is_response);
    return head && *head && !(is_response ? http::parse_response : http::parse_request)(**head, to);
}

void check_stored(const http::Message& request, const http::Message& response,
                  const Policy& policy) {
    const Wish wish = wish_of(request, policy, false);
    const auto terms = terms_of(response, wish, policy, {seconds(1), kWall});
    if (!terms) return;
    const Directives said = directives_of(response);
    CHECK(!said.is_private || !policy.header.empty(), "a private response is not stored");
    CHECK(policy.takes_credentials || !wish.has_credentials(), "credentials need the option");
    CHECK(policy.takes_credentials || !response.header("set-cookie"), "and so do cookies");
    CHECK(verdict_of(*terms, wish, policy.longest) == Verdict::Validate, "the policy ends a use");
    CHECK(!covers_error(*terms, wish, policy.longest), "also after an error");
    std::ignore = verdict_of(*terms, wish, seconds(2));
    std::ignore = selector_of(request, terms->vary);
    const Head stored = shared_part(head_of(response, kWall), *terms);
    const Answer answer = answer_to(request, stored, kBodyBytes);
    CHECK(!answer.head.view().header("set-cookie"), "a cookie goes to one client");
    CHECK(answer.offset <= kBodyBytes, "a range begins in the body");
    CHECK(answer.length <= kBodyBytes - answer.offset, "a range ends in the body");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    if (const auto date = http::parse_date(text); date && *date >= 0)
        CHECK(http::parse_date(http::date_of(*date)) == date || *date >= 253'402'300'800,
              "a date before the year 10000 survives its formatting");
    http::Message request, response, news;
    size_t at = 0;
    if (!read_message(text, at, false, request) || !read_message(text, at, true, response))
        return 0;
    std::ignore = target_of(response.header("location").value_or(""), {"a", request.target});
    const Head stored = head_of(response, kWall);
    const bool updates = read_message(text, at, true, news) && describes(news, stored, kBodyBytes);
    const Head renewed = updates ? updated(stored, head_of(news, kWall)) : stored;
    for (const Policy& policy :
         {Policy{seconds(60), seconds(60)}, Policy{seconds(60), Duration(), seconds(9), true},
          Policy{seconds(60), {}, {}, true, "cdn-cache-control"}}) {
        check_stored(request, response, policy);
        check_stored(request, renewed.view(), policy);
    }
    return 0;
}
