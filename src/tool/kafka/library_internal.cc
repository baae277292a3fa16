#include "tool/kafka/library_internal.h"

#include <dlfcn.h>

#include "base/check.h"

namespace asterias::app::from_kafka {
namespace {

constexpr int kVersionLeast = 0x02000000;

const Result<void*>& library() {
    static const Result<void*> kLibrary = []() -> Result<void*> {
        void* loaded = ::dlopen("librdkafka.so.1", RTLD_NOW | RTLD_LOCAL);
        void* version = loaded ? ::dlsym(loaded, "rd_kafka_version") : nullptr;
        if (version && reinterpret_cast<decltype(&rd_kafka_version)>(version)() >= kVersionLeast)
            return loaded;
        return fail(Errc::Unsupported, std::string("librdkafka cannot be loaded: ") +
                                           (version ? "it is older than 2.0" : ::dlerror()) +
                                           ". Install it: apt-get install librdkafka1");
    }();
    return kLibrary;
}

// An error about all brokers says less than the error before it.
void note_trouble(rd_kafka_t*, int code, const char* text, void* handle) {
    if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) return;
    const bool is_refusal =
        code == RD_KAFKA_RESP_ERR__AUTHENTICATION || code == RD_KAFKA_RESP_ERR__SSL;
    static_cast<Handle*>(handle)->trouble = {is_refusal ? Errc::Conflict : Errc::Unavailable, text};
}

}  // namespace

void* find_symbol(const char* name) {
    void* symbol = ::dlsym(library().value(), name);
    CHECK(symbol, "librdkafka 2.0 and later have this function");
    return symbol;
}

Result<std::unique_ptr<Handle>> Handle::open(Configuration configuration) {
    if (!library()) return std::unexpected(library().error());
    auto handle = std::make_unique<Handle>();
    Owned<rd_kafka_conf_t> conf(RD(conf_new)(), RD(conf_destroy));
    if (configuration.given.erase(kTunnelProperty) > 0) {
        handle->tunnel_ = TRY(Tunnel::make(configuration.given));
        const auto connect = [](int socket, const sockaddr*, int, const char* broker, void* own) {
            return static_cast<Handle*>(own)->tunnel_->connect(socket, broker);
        };
        RD(conf_set_connect_cb)(conf.get(), connect);
    }
    char error[512] = "";
    const auto wrong = [&error] {
        return fail(Errc::InvalidArgument, std::string("librdkafka refuses a property: ") + error);
    };
    // The user can turn the log on with log_level and debug.
    RD(conf_set)(conf.get(), "log_level", "0", error, sizeof error);
    for (const Properties* all :
         {&configuration.tuning, &configuration.given, &configuration.fixed})
        for (const auto& [name, value] : *all) {
            const auto result =
                RD(conf_set)(conf.get(), name.c_str(), value.c_str(), error, sizeof error);
            if (result == RD_KAFKA_CONF_INVALID) return wrong();
            if (result == RD_KAFKA_CONF_UNKNOWN && all == &configuration.given)
                handle->ignored_.push_back(name);
        }
    RD(conf_set_opaque)(conf.get(), handle.get());
    RD(conf_set_error_cb)(conf.get(), note_trouble);
    handle->client_ = RD(new)(RD_KAFKA_CONSUMER, conf.get(), error, sizeof error);
    if (!handle->client_) return wrong();
    std::ignore = conf.release();  // the client owns it
    return handle;
}

Handle::~Handle() {
    if (client_) RD(destroy)(client_);
}

// If a tunnel fails, librdkafka sees only a closed connection.
void Handle::poll() {
    RD(poll)(client_, 0);
    if (auto cause = tunnel_ ? tunnel_->take_trouble() : std::nullopt) trouble = std::move(cause);
}

}  // namespace asterias::app::from_kafka
