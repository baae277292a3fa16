#include "tool/load/generator.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <deque>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <optional>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

namespace asterias::load {
namespace {

constexpr uint64_t kMillisecond = 1'000'000, kSecond = 1'000'000'000;
constexpr uint64_t kAnswerTimeout = 2 * kSecond;
constexpr uint64_t kPauseAfterFailure = 5 * kMillisecond;
constexpr int kTickMilliseconds = 5, kOfferMilliseconds = 1;
constexpr size_t kReadBytes = 64 * 1024;

uint64_t clock_ns() {
    timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return static_cast<uint64_t>(t.tv_sec) * kSecond + static_cast<uint64_t>(t.tv_nsec);
}

double seconds_between(uint64_t from, uint64_t to) { return static_cast<double>(to - from) / 1e9; }

}  // namespace

size_t Histogram::bucket(uint64_t value) {
    if (value < (1u << kSubBits)) return value;
    const unsigned shift = static_cast<unsigned>(std::bit_width(value)) - kSubBits - 1;
    return (static_cast<size_t>(shift) << kSubBits) + (value >> shift);
}

uint64_t Histogram::upper(size_t bucket) {
    if (bucket < (2u << kSubBits)) return bucket;
    const size_t shift = (bucket >> kSubBits) - 1;
    const uint64_t mantissa = bucket - (shift << kSubBits);
    return ((mantissa + 1) << shift) - 1;
}

void Histogram::add(uint64_t nanoseconds) {
    ++counts_[bucket(nanoseconds)];
    ++count_;
    max_ = std::max(max_, nanoseconds);
}

uint64_t Histogram::quantile(double part) const {
    const auto rank = static_cast<uint64_t>(part * static_cast<double>(count_));
    uint64_t seen = 0;
    for (size_t i = 0; i < counts_.size(); ++i) {
        seen += counts_[i];
        if (seen > rank) return std::min(upper(i), max_);
    }
    return max_;
}

struct Generator::Link {
    struct Started {
        uint64_t due, asked, key;
    };
    runtime::Fd fd;
    std::optional<tls::ClientStream> tls;
    size_t endpoint = 0;
    std::unique_ptr<Session> session;
    std::string out;
    Bytes rest;                   // received, not consumed
    std::deque<Started> started;  // the outstanding operations, oldest first
    uint64_t resume_at = 0;       // pausing until then, 0: not
};

std::string key_name(const std::string& prefix, uint64_t number) {
    char digits[24];
    const int size =
        std::snprintf(digits, sizeof digits, ":%012llu", static_cast<unsigned long long>(number));
    return prefix + std::string(digits, static_cast<size_t>(size));
}

Result<Generator::Endpoint> Generator::resolve(const std::string& name) {
    const port::Address named = TRY(port::Address::parse(name));
    if (named.port == 0) return fail(Errc::InvalidArgument, "'" + name + "' is not HOST:PORT");
    const auto all = runtime::resolve_name(named);
    if (!all) return fail(Errc::InvalidArgument, all.error().context);
    // localhost is of both families, and most servers listen at its older address.
    const auto older = std::ranges::find(*all, AF_INET, &runtime::SocketAddress::family);
    return Endpoint{name, named.host, older == all->end() ? all->front() : *older};
}

Result<std::unique_ptr<Generator>> Generator::make(Options options) {
    std::vector<Endpoint> endpoints;
    Result<Endpoint> last = fail(Errc::InvalidArgument, "no endpoint was given");
    for (const auto& name : options.endpoints)
        if (last = resolve(name); last) endpoints.push_back(*last);
    if (endpoints.empty()) return std::unexpected(last.error());
    const int epoll = epoll_create1(EPOLL_CLOEXEC);
    if (epoll < 0) return fail(Errc::Limit, std::string("epoll_create1: ") + strerror(errno));
    return std::unique_ptr<Generator>(
        new Generator(std::move(options), std::move(endpoints), epoll));
}

Generator::Generator(Options options, std::vector<Endpoint> endpoints, int epoll)
    : options_(std::move(options)),
      prng_(options_.seed),
      endpoints_(std::move(endpoints)),
      epoll_(epoll) {
    value_.resize(options_.value_bytes);
    for (char& c : value_)
        c = static_cast<char>('!' + prng_.below(94));
}

Generator::~Generator() = default;

Result<void> Generator::connect(Link& link) {
    const auto failed = [](const char* what) {
        return fail(Errc::Unavailable, std::string(what) + ": " + std::strerror(errno));
    };
    const Endpoint& to = endpoints_[link.endpoint];
    link.fd = runtime::Fd(socket(to.address.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (!link.fd.valid()) return failed("socket");
    const int one = 1;
    setsockopt(link.fd.get(), IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    // Blocking, and all links wait meanwhile: a node that is there answers at once.
    const timeval patience{kAnswerTimeout / kSecond, 0};
    setsockopt(link.fd.get(), SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
    setsockopt(link.fd.get(), SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    if (::connect(link.fd.get(), to.address.get(), to.address.size) != 0) return failed("connect");
    if (options_.tls) {
        link.tls = TRY(tls::ClientStream::connect(options_.tls, link.fd.get(), to.host));
        fcntl(link.fd.get(), F_SETFL, fcntl(link.fd.get(), F_GETFL) | O_NONBLOCK);
    }
    epoll_event event{.events = EPOLLIN, .data = {.ptr = &link}};
    if (epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, link.fd.get(), &event) != 0)
        return failed("epoll_ctl");
    return {};
}

void Generator::open(Link& link, uint64_t now) {
    link.session = options_.session(endpoints_[link.endpoint].name);
    link.out.clear();
    link.rest = {};
    link.started.clear();
    link.resume_at = 0;
    if (auto connected = connect(link); !connected)
        return restart(link, now, connected.error().context);
    link.session->greet(link.out);
    ask(link, now);
    flush(link);
}

ssize_t Generator::take(Link& link, void* to, size_t room) {
    if (link.tls) return link.tls->receive(to, room);
    return recv(link.fd.get(), to, room, MSG_DONTWAIT);
}

ssize_t Generator::give(Link& link, const std::string& from) {
    if (!link.tls) return send(link.fd.get(), from.data(), from.size(), MSG_NOSIGNAL);
    const ssize_t n = link.tls->send(from);
    if (n >= 0 || errno != EAGAIN) return n;
    pollfd wait{link.fd.get(), POLLOUT, 0};
    const int ready = poll(&wait, 1, static_cast<int>(kAnswerTimeout / kMillisecond));
    errno = ready == 0 ? ETIMEDOUT : EINTR;
    return -1;
}

void Generator::restart(Link& link, uint64_t now, const std::string& why) {
    if (figures_.first_failure.empty()) figures_.first_failure = why;
    figures_.reconnects++;
    figures_.failed += link.started.size();
    if (fills())
        for (const auto& lost : link.started)
            again_.push_back(lost.key);
    link.tls.reset();
    link.fd.reset();
    link.started.clear();
    link.endpoint = (link.endpoint + 1) % endpoints_.size();
    link.resume_at = now + kPauseAfterFailure;
}

std::optional<uint64_t> Generator::next_number() {
    if (options_.mode == Mode::IncrHot) return 0;
    if (!fills()) return options_.first_key + prng_.below(options_.keys);
    if (!again_.empty()) {
        const uint64_t number = again_.back();
        again_.pop_back();
        return number;
    }
    if (next_fill_ == options_.keys) return std::nullopt;
    return options_.first_key + next_fill_++;
}

Operation Generator::next_operation() {
    switch (options_.mode) {
        case Mode::Get:
            return Operation::Get;
        case Mode::Mixed:
            return prng_.chance(0.5) ? Operation::Get : Operation::Set;
        case Mode::Incr:
        case Mode::IncrHot:
        case Mode::FillCounters:
            return Operation::Incr;
        case Mode::SetWait:
            return Operation::SetWait;
        case Mode::Count:
            return Operation::Count;
        case Mode::Prolong:
            return Operation::Prolong;
        case Mode::Set:
        case Mode::Fill:
            break;
    }
    return Operation::Set;
}

uint64_t Generator::next_deadline() {
    const uint64_t least = options_.deadline_ms_least, most = options_.deadline_ms_most;
    if (most <= least) return least;
    const auto span = static_cast<double>(most) / static_cast<double>(least);
    return static_cast<uint64_t>(static_cast<double>(least) * std::pow(span, prng_.unit()));
}

bool Generator::ask_once(Link& link, uint64_t due, uint64_t now) {
    const auto number = next_number();
    if (!number) return false;
    const std::string key =
        key_name(options_.mode == Mode::IncrHot ? "hot" : options_.prefix, *number) +
        options_.suffix;
    link.session->ask({next_operation(), key, value_, next_deadline()}, link.out);
    link.started.push_back({due, now, *number});
    return true;
}

void Generator::ask(Link& link, uint64_t now) {
    while (options_.rate == 0 && !draining_ && link.started.size() < options_.pipeline)
        if (!ask_once(link, now, now)) return;
}

// What is due goes to the links in turn, as far as they have room.
void Generator::offer(uint64_t now) {
    const auto due =
        static_cast<uint64_t>(static_cast<double>(now - begin_) / 1e9 * options_.rate) + 1;
    for (size_t without_room = 0; offered_ < due && without_room < links_.size();) {
        Link& link = *links_[next_link_++ % links_.size()];
        const bool room =
            link.fd.valid() && link.resume_at == 0 && link.started.size() < options_.pipeline;
        without_room = room ? 0 : without_room + 1;
        if (!room) continue;
        const auto at = static_cast<uint64_t>(static_cast<double>(offered_) * 1e9 / options_.rate);
        if (!ask_once(link, begin_ + at, now)) break;
        ++offered_;
    }
    figures_.unsent = due - std::min(due, offered_);
    for (const auto& link : links_)
        flush(*link);
}

void Generator::flush(Link& link) {
    while (!link.out.empty() && link.fd.valid()) {
        const ssize_t n = give(link, link.out);
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return restart(link, clock_ns(), "send: " + std::string(std::strerror(errno)));
        link.out.erase(0, static_cast<size_t>(n));
    }
}

void Generator::finish(Link& link, const Finished& finished, uint64_t now) {
    for (uint32_t i = 0; i < finished.done && !link.started.empty(); ++i) {
        const bool ok = !std::ranges::binary_search(finished.failed, i);
        if (now >= counted_from_) {
            if (ok) {
                figures_.latency.add(now - link.started.front().due);
                figures_.longest_gap_ns = std::max(figures_.longest_gap_ns, now - last_success_);
                last_success_ = now;
            } else {
                figures_.failed++;
            }
        }
        figures_.acknowledged += ok;
        if (!ok && fills()) again_.push_back(link.started.front().key);
        link.started.pop_front();
    }
    if (figures_.first_failure.empty()) figures_.first_failure = finished.first_failure;
}

void Generator::readable(Link& link) {
    uint8_t buffer[kReadBytes];
    const ssize_t n = take(link, buffer, sizeof buffer);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
    const uint64_t now = clock_ns();
    if (n <= 0) return restart(link, now, n == 0 ? "closed by the server" : std::strerror(errno));
    BytesBuilder all(link.rest.size() + static_cast<size_t>(n));
    all.append(link.rest.view());
    all.append(buffer, static_cast<size_t>(n));
    const Bytes input = all.take();
    Finished finished;
    const size_t used = link.session->receive(input, link.out, finished);
    link.rest = input.suffix(used);
    finish(link, finished, now);
    if (finished.broken) return restart(link, now, finished.first_failure);
    if (!finished.failed.empty())
        link.resume_at = now + kPauseAfterFailure;
    else
        ask(link, now);
    flush(link);
}

void Generator::tick(uint64_t now) {
    for (const auto& link : links_) {
        if (link->resume_at != 0) {
            if (now < link->resume_at) continue;
            link->resume_at = 0;
            if (!link->fd.valid()) {
                open(*link, now);
            } else {
                ask(*link, now);
                flush(*link);
            }
        } else if (!link->started.empty() &&
                   now - link->started.front().asked > options_.timeout_seconds * kSecond) {
            restart(*link, now,
                    "no answer within " + std::to_string(options_.timeout_seconds) + " s");
        } else if (!again_.empty()) {
            ask(*link, now);
            flush(*link);
        }
    }
}

void Generator::on_event(Link& link) {
    do
        if (link.fd.valid()) readable(link);
    while (link.fd.valid() && link.tls && link.tls->pending());
}

void Generator::wait_for_events(int milliseconds) {
    std::array<epoll_event, 64> events;
    const int count =
        epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), milliseconds);
    for (int i = 0; i < count; ++i)
        on_event(*static_cast<Link*>(events[static_cast<size_t>(i)].data.ptr));
}

// What was asked and not heard of might take effect at any later time.
void Generator::drain() {
    draining_ = true;
    const uint64_t end = clock_ns() + kAnswerTimeout;
    const auto under_way = [](const auto& link) {
        return link->fd.valid() && !link->started.empty();
    };
    while (clock_ns() < end && std::any_of(links_.begin(), links_.end(), under_way))
        wait_for_events(kTickMilliseconds);
}

Figures Generator::run() {
    const uint64_t begin = begin_ = clock_ns();
    const auto ns = [](double seconds) { return static_cast<uint64_t>(seconds * 1e9); };
    counted_from_ = fills() ? begin : begin + ns(options_.warmup_seconds);
    last_success_ = counted_from_;
    const uint64_t end = counted_from_ + ns(options_.seconds);
    for (uint32_t i = 0; i < options_.connections; ++i) {
        links_.push_back(std::make_unique<Link>());
        links_.back()->endpoint = i % endpoints_.size();
        open(*links_.back(), begin);
    }
    uint64_t now = clock_ns(), next_tick = now;
    const auto done = [&] { return fills() && figures_.acknowledged >= options_.keys; };
    while (now < end && !done()) {
        wait_for_events(options_.rate > 0 ? kOfferMilliseconds : kTickMilliseconds);
        now = clock_ns();
        if (options_.rate > 0) offer(now);
        if (now < next_tick) continue;
        tick(now);
        figures_.seconds = now < counted_from_ ? 0 : seconds_between(counted_from_, now);
        if (options_.go_on && !options_.go_on(figures_)) break;
        next_tick = now + kTickMilliseconds * kMillisecond;
    }
    if (now > last_success_)
        figures_.longest_gap_ns = std::max(figures_.longest_gap_ns, now - last_success_);
    figures_.seconds = now < counted_from_ ? 0 : seconds_between(counted_from_, now);
    const Figures counted = figures_;
    drain();
    return counted;
}

}  // namespace asterias::load
