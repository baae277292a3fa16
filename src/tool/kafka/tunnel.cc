#include "tool/kafka/tunnel.h"

#include <algorithm>
#include <fcntl.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/check.h"
#include "client/console/text.h"
#include "runtime/epoll/password.h"
#include "wire/big_endian_reader.h"
#include "wire/json/json.h"

namespace asterias::app::from_kafka {
namespace {

constexpr std::string_view kNoBinding = "n,,";
// Kafka demands the first number, and librdkafka computes no more than the second.
constexpr int kIterationsLeast = 4096, kIterationsMost = 1'000'000;

const uint8_t* octets(std::string_view text) {
    return reinterpret_cast<const uint8_t*>(text.data());
}
uint8_t* room_in(std::string& text) { return reinterpret_cast<uint8_t*>(text.data()); }

std::string hmac_of(const EVP_MD* hash, const std::string& key, std::string_view text) {
    std::string code(key.size(), '\0');  // each key here is a digest, too
    CHECK(HMAC(hash, key.data(), static_cast<int>(key.size()), octets(text), text.size(),
               room_in(code), nullptr),
          "OpenSSL has SHA-2");
    return code;
}

// Removes the next attribute. Returns its value, or an empty text if it has another name.
std::string_view take_attribute(std::string_view& message, std::string_view name) {
    std::string_view attribute = message.substr(0, message.find(','));
    message.remove_prefix(std::min(attribute.size() + 1, message.size()));
    return take_prefix(attribute, name) ? attribute : "";
}

constexpr Duration kBrokerTimeout = seconds(10), kBetweenLooksAtLibrary = milliseconds(100);
constexpr size_t kSizeBytes = 4, kLoginReplyBytesMost = 64 * 1024, kNonceDigits = 32;
// The key of a request, and its version.
constexpr uint32_t kSaslHandshake = 17 << 16 | 1, kSaslAuthenticate = 36 << 16;

std::string with_size(std::string_view bytes, size_t width = kSizeBytes) {
    return big_endian(bytes.size(), width).append(bytes);
}

// One connection to a broker. A broker serves one request at a time, and the import sends none
// that has no reply, so requests and replies alternate.
class Passage {
public:
    Passage(int near, Socket far) : near_(near), far_(std::move(far)) {}

    Result<> log_in(ScramClient client) {
        client.nonce = runtime::random_digits(kNonceDigits);
        if (TRY(ask(kSaslHandshake, with_size(client.mechanism, 2))).u16() != 0)
            return fail(Errc::Conflict, "it does not offer " + client.mechanism);
        const std::string challenge = TRY(authenticate(client.first_message()));
        const ScramClient::Answer answer = TRY(client.answer(challenge));
        const std::string last = TRY(authenticate(answer.message));
        if (last.substr(0, last.find(',')) == answer.acceptance) return {};
        return fail(Errc::Conflict, "it cannot prove that it knows the password");
    }

    // Errors: Closed when librdkafka has closed its end, or those of the broker's socket.
    Result<> relay() {
        while (true) {
            const std::string size = TRY(read_near(kSizeBytes));
            const std::string request = TRY(read_near(from_big_endian(size)));
            TRY(exchange(request, [this](std::string_view piece) -> Result<> {
                if (::send(near_, piece.data(), piece.size(), MSG_NOSIGNAL) == std::ssize(piece))
                    return {};
                return closed();
            }));
        }
    }

private:
    static std::unexpected<Error> closed() {
        return fail(Errc::Closed, "librdkafka has closed the connection");
    }

    Result<std::string> read_near(size_t count) const {
        std::string bytes(count, '\0');
        if (::recv(near_, bytes.data(), count, MSG_WAITALL) != std::ssize(bytes)) return closed();
        return bytes;
    }

    // Passes the reply on in pieces, with its size. librdkafka decides how long to wait for it.
    Result<> exchange(std::string_view request,
                      const std::function<Result<>(std::string_view)>& take) {
        far_.set_timeout(kBrokerTimeout);
        TRY(far_.write(with_size(request)));
        far_.set_timeout(kBetweenLooksAtLibrary);
        std::string size;
        for (uint64_t received = 0; received < kSizeBytes + from_big_endian(size);) {
            auto read = far_.read();
            if (!read && read.error().code == Errc::Timeout) {
                if (pollfd hangup{near_, POLLRDHUP, 0}; ::poll(&hangup, 1, 0) > 0) return closed();
                continue;
            }
            const std::string piece = TRY(std::move(read));
            if (piece.empty()) return fail(Errc::Unavailable, "it has closed the connection");
            size += piece.substr(0, kSizeBytes - size.size());
            received += piece.size();
            TRY(take(piece));
        }
        return {};
    }

    Result<wire::BigEndianReader> ask(uint32_t kind, const std::string& body) {
        const std::string head =
            big_endian(kind, 4) + big_endian(0, 4) + with_size("asterias-import", 2);
        std::string reply;
        TRY(exchange(head + body, [&reply](std::string_view piece) -> Result<> {
            if (reply.append(piece).size() <= kLoginReplyBytesMost) return {};
            return fail(Errc::Conflict, "it does not answer as Kafka does");
        }));
        wire::BigEndianReader reader(Bytes::copy(reply));
        reader.u64();  // the size and the correlation ID
        return reader;
    }

    Result<std::string> authenticate(const std::string& message) {
        auto reply = TRY(ask(kSaslAuthenticate, with_size(message)));
        const uint16_t code = reply.u16();
        const Bytes text = reply.raw(std::max<int16_t>(0, static_cast<int16_t>(reply.u16())));
        if (code != 0) return fail(Errc::Conflict, shown(text.view()));
        return reply.raw(reply.u32()).str();
    }

    const int near_;
    Socket far_;
};

}  // namespace

std::string ScramClient::first_message() const {
    std::string message = std::string(kNoBinding) + "n=";
    for (const char letter : user)
        message += letter == ',' ? "=2C" : letter == '=' ? "=3D" : std::string(1, letter);
    return message + ",r=" + nonce;
}

Result<ScramClient::Answer> ScramClient::answer(std::string_view challenge) const {
    std::string_view rest = challenge;
    const std::string both_nonces(take_attribute(rest, "r="));
    const std::string salt = json::from_base64(take_attribute(rest, "s=")).value_or("");
    const int iterations = to_number<int>(take_attribute(rest, "i=")).value_or(0);
    if (!both_nonces.starts_with(nonce) || both_nonces == nonce || salt.empty() ||
        iterations < kIterationsLeast || iterations > kIterationsMost)
        return fail(Errc::Conflict,
                    "its challenge for SCRAM has a wrong nonce, salt or number of iterations");
    const EVP_MD* hash = mechanism.ends_with("512") ? EVP_sha512() : EVP_sha256();
    const int size = EVP_MD_get_size(hash);
    std::string salted(size, '\0'), stored_key(size, '\0');
    CHECK(PKCS5_PBKDF2_HMAC(password.data(), static_cast<int>(password.size()), octets(salt),
                            static_cast<int>(salt.size()), iterations, hash, size, room_in(salted)),
          "OpenSSL has SHA-2");
    const std::string client_key = hmac_of(hash, salted, "Client Key");
    CHECK(EVP_Digest(client_key.data(), size, room_in(stored_key), nullptr, hash, nullptr),
          "OpenSSL has SHA-2");
    const std::string claim = "c=" + json::to_base64(kNoBinding) + ",r=" + both_nonces;
    const std::string dialogue =
        first_message().substr(kNoBinding.size()) + "," + std::string(challenge) + "," + claim;
    std::string proof = hmac_of(hash, stored_key, dialogue);
    std::ranges::transform(proof, client_key, proof.begin(), std::bit_xor<char>());
    return Answer{
        claim + ",p=" + json::to_base64(proof),
        "v=" + json::to_base64(hmac_of(hash, hmac_of(hash, salted, "Server Key"), dialogue))};
}

Result<std::unique_ptr<Tunnel>> Tunnel::make(Properties& properties) {
    const auto take = [&properties](const char* name) {
        const auto found = properties.extract(name);
        return found ? found.mapped() : "";
    };
    auto tunnel = std::make_unique<Tunnel>();
    tunnel->login_ = {take("sasl.mechanism"), take("sasl.username"), take("sasl.password")};
    if (take("security.protocol") != "sasl_ssl") return tunnel;
    const tls::ClientOptions options{
        .verify = take("enable.ssl.certificate.verification") != "false",
        .ca_file = take("ssl.ca.location"),
        .cert_file = take("ssl.certificate.location"),
        .key_file = take("ssl.key.location")};
    // The tunnel always checks the name in a certificate. The last two are of Java's client.
    for (const char* name :
         {"ssl.endpoint.identification.algorithm", "ssl.protocol", "ssl.enabled.protocols"})
        properties.erase(name);
    for (const auto& [name, value] : properties)
        if (name.starts_with("ssl."))
            return fail(Errc::Conflict, "the import's own login does not support " + shown(name));
    tunnel->tls_ = TRY(tls::ClientContext::make(options));
    return tunnel;
}

int Tunnel::connect(int socket, std::string_view broker) {
    // librdkafka may write an IPv6 address without brackets.
    const size_t colon = broker.rfind(':');
    port::Address address{std::string(broker.substr(0, colon)),
                          to_number<uint16_t>(broker.substr(colon + 1)).value_or(0)};
    std::erase_if(address.host, [](char letter) { return letter == '[' || letter == ']'; });
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return errno;
    runtime::Fd theirs(ends[0]), ours(ends[1]);
    if (::dup3(theirs.get(), socket, O_CLOEXEC) < 0 || ::fcntl(socket, F_SETFL, O_NONBLOCK) != 0)
        return errno;
    const std::lock_guard lock(mutex_);
    connections_.remove_if(
        [](const auto& one) { return one.wait_for(seconds(0)) == std::future_status::ready; });
    const auto run = [this, address](runtime::Fd near) {
        const Error error = serve(near.get(), address).error();
        const std::lock_guard guard(mutex_);
        if (error.code != Errc::Closed) trouble_ = error;
    };
    connections_.push_back(std::async(std::launch::async, run, std::move(ours)));
    return 0;
}

// Always ends with an error.
Result<> Tunnel::serve(int near, const port::Address& broker) const {
    auto far = Socket::connect(broker, kBrokerTimeout, tls_);
    if (!far) {
        const bool is_of_tls = tls_ && Socket::connect(broker, seconds(1));
        return fail(is_of_tls ? Errc::Conflict : Errc::Unavailable, far.error().context);
    }
    Passage passage(near, std::move(*far));
    Result<> ended = passage.log_in(login_);
    if (ended) ended = passage.relay();
    return fail(ended.error().code, broker.describe() + ": " + ended.error().context);
}

std::optional<Error> Tunnel::take_trouble() {
    const std::lock_guard lock(mutex_);
    return std::exchange(trouble_, std::nullopt);
}

}  // namespace asterias::app::from_kafka
