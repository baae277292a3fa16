// asterias kv get, put, del, scan: single keys, through any node's Redis door. kv watch is in
// watch.cc.
#include <cmath>
#include <cstdio>

#include "app/cli/commands.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "client/keys.h"
#include "client/link.h"

namespace asterias::app {
namespace {

class Kv {
public:
    Kv(const KvOptions& options, const Caller& caller, RedisDoors doors)
        : options_(options), caller_(caller), doors_(std::move(doors)) {}

    int get() {
        const auto answer = TRY_OR_EXIT(ask_read(doors_, {"GET", options_.key}, caller_));
        if (answer.is_error()) return refused(answer);
        if (options_.json) {
            json::Object found = key_field().add("found", !answer.is_null());
            if (!answer.is_null()) found.merge(bytes_field("value", answer.text.view()));
            print_json(found);
        } else if (!answer.is_null()) {
            const auto text = answer.text.view();
            std::fwrite(text.data(), 1, text.size(), stdout);
            if (!options_.raw) std::putchar('\n');
        }
        if (!answer.is_null()) return kDone;
        caller_.tell(shown(options_.key) + " does not exist");
        return kCheckFailed;
    }

    int put() {
        const auto value = TRY_OR_EXIT(value_to_put());
        RespClient::Command command = {"SET", options_.key, value};
        if (options_.ttl_s > 0)
            command.insert(command.end(),
                           {"PX", std::to_string(std::llround(options_.ttl_s * 1000))});
        if (options_.if_absent) command.emplace_back("NX");
        if (options_.if_present) command.emplace_back("XX");
        const auto answer = TRY_OR_EXIT(ask_write(command));
        if (answer.is_error()) return refused(answer);
        if (options_.json)
            print_json(key_field().add("done", !answer.is_null()));
        else if (!answer.is_null())
            std::puts("OK");
        if (!answer.is_null()) return kDone;
        caller_.tell(shown(options_.key) + (options_.if_absent ? " exists" : " does not exist") +
                     ", so nothing was done");
        return kCheckFailed;
    }

    int del() {
        const auto answer = TRY_OR_EXIT(ask_write({"DEL", options_.key}));
        if (answer.is_error()) return refused(answer);
        const auto deleted = static_cast<long long>(answer.integer);
        if (options_.json)
            print_json(key_field().add("deleted", deleted));
        else
            std::printf("%lld\n", deleted);
        return kDone;
    }

    int scan() {
        // Who cannot get in hears it before a list is begun.
        if (auto client = doors_.enter(); !client) return client.error();
        KeyScan keys(doors_, options_.key, options_.values);
        uint64_t told = 0;
        if (options_.json) std::fputs(json::Listing::begin({}, "keys").c_str(), stdout);
        while (!keys.ended()) {
            const auto page = keys.next();
            if (!page) return end_of_scan(told, page.error(), keys.trouble());
            for (const auto& [key, value] : *page) {
                print(key, value);
                if (++told == options_.limit) return end_of_scan(told, kDone, "");
            }
            // Whoever read it is gone.
            if (std::fflush(stdout) != 0) return kFailed;
        }
        return end_of_scan(told, kDone, "");
    }

private:
    json::Object key_field() const { return bytes_field("key", options_.key); }

    int refused(const resp::Value& error) const {
        return caller_.fail(exit_code_of(error), error.text.str());
    }

    std::expected<std::string, int> value_to_put() const {
        if (options_.value) return *options_.value;
        if (options_.file.empty())
            return std::unexpected(caller_.fail(
                kUsage,
                "value is missing. Use '' for an empty one, or --file - for standard input"));
        return reported(read_input(options_.file, SIZE_MAX), caller_);
    }

    // Sent once: what becomes of it is not known when the connection is lost.
    std::expected<resp::Value, int> ask_write(const RespClient::Command& command) {
        auto client = TRY(doors_.enter());
        auto answer = client.call(command);
        if (answer) return std::move(*answer);
        return std::unexpected(caller_.fail(
            kFailed, answer.error().context + "; the write may or may not have happened"));
    }

    void print(const std::string& key, const std::optional<std::string>& value) {
        if (options_.json) {
            json::Object item = bytes_field("key", key);
            if (value) item.merge(bytes_field("value", *value));
            std::fputs(listing_.item(item).c_str(), stdout);
        } else {
            std::printf("%s%s%s\n", shown(key).c_str(), value ? "\t" : "",
                        value ? shown(*value).c_str() : "");
        }
    }

    // Closes what was begun: half a list must not look like a whole one.
    int end_of_scan(uint64_t told, int code, const std::string& trouble) const {
        const json::Object tail = code == kDone ? json::Object() : error_fields(trouble, code);
        if (options_.json) std::fputs(json::Listing::end(tail).c_str(), stdout);
        if (code != kDone) caller_.tell(trouble + (told ? "; the list above is incomplete" : ""));
        return code;
    }

    const KvOptions& options_;
    const Caller& caller_;
    RedisDoors doors_;
    json::Listing listing_;
};

}  // namespace

int run_kv(const KvOptions& options) {
    const std::string name = "kv " + options.op;
    const Caller caller{name.c_str(), "--node", options.json};
    auto doors = TRY_OR_EXIT(RedisDoors::make(options.access, caller));
    if (options.op == "watch") return run_watch(options, caller, std::move(doors));
    Kv kv(options, caller, std::move(doors));
    if (options.op == "get") return kv.get();
    if (options.op == "put") return kv.put();
    if (options.op == "del") return kv.del();
    return kv.scan();
}

}  // namespace asterias::app
