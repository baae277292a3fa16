#include "client/http_exchange.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>
#include <curl/curl.h>
#include <dlfcn.h>

#include "base/check.h"
#include "proto/http/request.h"
#include "runtime/epoll/system.h"

namespace asterias::app {
namespace {

struct Libcurl {
    decltype(&curl_global_init) global_init;
    decltype(&curl_easy_init) init;
    decltype(&curl_easy_setopt) setopt;
    decltype(&curl_easy_perform) perform;
    decltype(&curl_easy_getinfo) getinfo;
    decltype(&curl_easy_strerror) strerror;
    decltype(&curl_easy_cleanup) cleanup;
    decltype(&curl_slist_append) list_append;
    decltype(&curl_slist_free_all) list_free;
};

Result<Libcurl> load_libcurl() {
    void* library = ::dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
    Libcurl curl{};
    const auto find = [library]<class Function>(Function& function, const char* name) {
        function = reinterpret_cast<Function>(::dlsym(library, name));
        return function != nullptr;
    };
    const bool found =
        library && find(curl.global_init, "curl_global_init") &&
        find(curl.init, "curl_easy_init") && find(curl.setopt, "curl_easy_setopt") &&
        find(curl.perform, "curl_easy_perform") && find(curl.getinfo, "curl_easy_getinfo") &&
        find(curl.strerror, "curl_easy_strerror") && find(curl.cleanup, "curl_easy_cleanup") &&
        find(curl.list_append, "curl_slist_append") && find(curl.list_free, "curl_slist_free_all");
    if (found && curl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK) return curl;
    return fail(Errc::Unsupported, std::string("libcurl cannot be loaded: ") +
                                       (found ? "it does not start" : ::dlerror()) +
                                       ". Install it: apt-get install libcurl4");
}

// One attempt, at one numeric address of the host.
class Transfer {
public:
    Transfer(const Libcurl& curl, const HttpRequest& request)
        : curl_(curl), request_(request), handle_(curl.init(), curl.cleanup) {
        CHECK(handle_, "there is memory for a transfer");
    }

    Result<HttpAnswer> run(const port::Address& numeric) {
        configure(numeric);
        if (request_.tls) configure_tls();
        if (refused_ != CURLE_OK)
            return fail(Errc::Unsupported, std::string("libcurl refuses an option: ") +
                                               curl_.strerror(refused_) +
                                               ". Install libcurl4, which is built with OpenSSL");
        const CURLcode code = curl_.perform(handle_.get());
        if (request_.was_sent) *request_.was_sent = info(CURLINFO_REQUEST_SIZE) > 0;
        if (is_cancelled_) return fail(Errc::Unavailable, "the request was cancelled");
        if (code != CURLE_OK) return std::unexpected(error_of(code));
        return HttpAnswer{static_cast<int>(info(CURLINFO_RESPONSE_CODE)), std::move(body_),
                          std::move(headers_)};
    }

    // Requires: run() has returned.
    bool has_connected() const { return info(CURLINFO_NUM_CONNECTS) > 0 || is_cancelled_; }

private:
    using List = std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)>;

    void set(CURLoption option, auto value) {
        if (refused_ == CURLE_OK) refused_ = curl_.setopt(handle_.get(), option, value);
    }
    void set_list(CURLoption option, const std::vector<std::string>& lines) {
        curl_slist* list = nullptr;
        for (const std::string& line : lines) {
            list = curl_.list_append(list, line.c_str());
            CHECK(list, "there is memory for a header");
        }
        set(option, lists_.emplace_back(list, curl_.list_free).get());
    }
    long info(CURLINFO what) const {
        long value = 0;
        curl_.getinfo(handle_.get(), what, &value);
        return value;
    }

    // A URL takes only a plain host name. OpenSSL checks any name, because of `apply_to`.
    bool url_has_name() const {
        if (!request_.tls) return false;
        const std::string& name = request_.tls->name_for(request_.address.host);
        return !name.starts_with('.') && std::ranges::all_of(name, [](unsigned char c) {
            return std::isalnum(c) || c == '.' || c == '-' || c == '_';
        });
    }

    void configure(const port::Address& numeric) {
        // The URL only supplies the name for TLS. The connection goes to `numeric` in any case.
        const port::Address named =
            url_has_name()
                ? port::Address{request_.tls->name_for(request_.address.host), numeric.port}
                : numeric;
        const std::string url =
            (request_.tls ? "https://" : "http://") + named.describe() + request_.path;
        set(CURLOPT_URL, url.c_str());
        set_list(CURLOPT_CONNECT_TO, {"::" + numeric.describe()});
        set(CURLOPT_PROXY, "");  // or http_proxy and all_proxy would apply
        set(CURLOPT_PROTOCOLS_STR, "http,https");
        set(CURLOPT_DISALLOW_USERNAME_IN_URL, 1L);
        set(CURLOPT_FOLLOWLOCATION, 0L);
        set(CURLOPT_PATH_AS_IS, 1L);
        set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
        set(CURLOPT_CUSTOMREQUEST, request_.method.c_str());
        if (request_.method == "HEAD") set(CURLOPT_NOBODY, 1L);
        if (!request_.body.empty()) {
            set(CURLOPT_POSTFIELDSIZE, static_cast<long>(request_.body.size()));
            set(CURLOPT_POSTFIELDS, request_.body.data());
        }
        set_list(CURLOPT_HTTPHEADER, request_.headers);
        set(CURLOPT_NOSIGNAL, 1L);  // other threads make requests, too
        set(request_.take_body ? CURLOPT_CONNECTTIMEOUT_MS : CURLOPT_TIMEOUT_MS,
            std::max<long>(request_.timeout / milliseconds(1), 1));
        set(CURLOPT_ERRORBUFFER, detail_.data());
        set(CURLOPT_HEADERDATA, this);
        set(
            CURLOPT_HEADERFUNCTION, +[](char* data, size_t, size_t size, void* self) {
                return static_cast<Transfer*>(self)->take_header({data, size}) ? size : 0;
            });
        set(CURLOPT_WRITEDATA, this);
        set(
            CURLOPT_WRITEFUNCTION, +[](char* data, size_t, size_t size, void* self) {
                return static_cast<Transfer*>(self)->take_body({data, size}) ? size : 0;
            });
        if (!request_.take_body) return;
        set(CURLOPT_NOPROGRESS, 0L);
        set(CURLOPT_XFERINFODATA, this);
        set(
            CURLOPT_XFERINFOFUNCTION,
            +[](void* self, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
                return static_cast<Transfer*>(self)->pass_on({}) ? 0 : 1;
            });
    }

    bool pass_on(std::string_view piece) {
        is_cancelled_ = is_cancelled_ || !request_.take_body(piece);
        return !is_cancelled_;
    }

    bool take_body(std::string_view piece) {
        if (request_.take_body && info(CURLINFO_RESPONSE_CODE) == 200) return pass_on(piece);
        if (body_.size() + piece.size() > kHttpAnswerBytesMax) return false;
        body_ += piece;
        return true;
    }

    bool take_header(std::string_view line) {
        line = line.substr(0, line.find_first_of("\r\n"));
        if (const size_t colon = line.find(':'); colon != line.npos && !line.starts_with("HTTP/"))
            headers_.emplace_back(http::lower(line.substr(0, colon)),
                                  http::trimmed(line.substr(colon + 1)));
        header_bytes_ += sizeof(headers_[0]) + line.size();
        return header_bytes_ <= kHttpAnswerBytesMax;
    }

    // Authorities and the client's certificate are those that the Redis port uses.
    void configure_tls() {
        const bool verify = request_.tls->verifies();
        set(CURLOPT_SSLVERSION, long{CURL_SSLVERSION_TLSv1_2});
        set(CURLOPT_SSL_VERIFYPEER, verify ? 1L : 0L);
        set(CURLOPT_SSL_VERIFYHOST, verify && url_has_name() ? 2L : 0L);
        set(CURLOPT_CAINFO, nullptr);
        set(CURLOPT_CAPATH, nullptr);
        set(CURLOPT_SSL_CTX_DATA, &request_);
        set(
            CURLOPT_SSL_CTX_FUNCTION, +[](CURL*, void* context, void* data) {
                const auto& request = *static_cast<const HttpRequest*>(data);
                return request.tls->apply_to(static_cast<ssl_ctx_st*>(context),
                                             request.address.host)
                           ? CURLE_OK
                           : CURLE_SSL_CERTPROBLEM;
            });
    }

    Error error_of(CURLcode code) const {
        const std::string detail = detail_[0] ? detail_.data() : curl_.strerror(code);
        const auto os_error = static_cast<int>(info(CURLINFO_OS_ERRNO));
        switch (code) {
            case CURLE_COULDNT_CONNECT:
                return {Errc::Unavailable, os_error ? std::strerror(os_error) : detail};
            case CURLE_OPERATION_TIMEDOUT:
                if (!body_.empty())
                    return {Errc::Unavailable, "the answer was not complete in time"};
                return {has_connected() ? Errc::Timeout : Errc::Unavailable, "no answer in time"};
            case CURLE_GOT_NOTHING:
            case CURLE_WEIRD_SERVER_REPLY:
            case CURLE_UNSUPPORTED_PROTOCOL:  // no status line
                return {Errc::Corrupt, "the answer is not HTTP"};
            case CURLE_PARTIAL_FILE:
                return {Errc::Unavailable, "the answer is incomplete"};
            case CURLE_WRITE_ERROR:
                return {Errc::Unavailable,
                        "the answer is longer than 64 MiB (cli-answer-bytes-max)"};
            case CURLE_PEER_FAILED_VERIFICATION:
            case CURLE_SSL_CONNECT_ERROR:
                return {Errc::Unavailable,
                        request_.tls->explain(info(CURLINFO_SSL_VERIFYRESULT),
                                              detail + ". Check that the port uses TLS")};
            case CURLE_RECV_ERROR:  // also from a port that closes and leaves the request unread
                return {info(CURLINFO_RESPONSE_CODE) == 0 ? Errc::Corrupt : Errc::Unavailable,
                        detail};
            default:
                return {Errc::Unavailable, detail};
        }
    }

    const Libcurl& curl_;
    const HttpRequest& request_;
    CURLcode refused_ = CURLE_OK;
    std::string body_;
    http::Pairs headers_;
    size_t header_bytes_ = 0;
    bool is_cancelled_ = false;
    std::array<char, CURL_ERROR_SIZE> detail_{};
    std::vector<List> lists_;
    const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)>
        handle_;  // points to the members above
};

}  // namespace

Result<HttpAnswer> http_exchange(const HttpRequest& request) {
    static const Result<Libcurl> kCurl = load_libcurl();
    if (!kCurl) return std::unexpected(kCurl.error());
    Result<HttpAnswer> answer;
    for (const runtime::SocketAddress& to : TRY(resolve(request.address))) {
        Transfer transfer(*kCurl, request);
        answer = transfer.run(to.to_address());
        if (answer || transfer.has_connected()) break;
    }
    if (!answer) answer.error().context.insert(0, request.address.describe() + ": ");
    return answer;
}

}  // namespace asterias::app
