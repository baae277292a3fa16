#include "facet/secrets/secrets.h"

#include <span>

#include "facet/certificate/records.h"
#include "facet/flow/records.h"
#include "facet/flow/work.h"
#include "facet/job/records.h"
#include "facet/mqtt/bridge_calls.h"
#include "facet/mqtt/records.h"
#include "facet/names/entry.h"
#include "wire/json/document.h"

namespace asterias::secrets {
namespace {

// The key of an entry of @names is this letter and a revision.
constexpr char kEntryTable = 'c';
constexpr size_t kEntryKeyBytes = 9;
// A shorter value is no secret, and its mark could be longer than the value.
constexpr size_t kHeaderBytesLeast = 3;

template <typename Table>
bool is_in(const kv::Item& item, Table table) {
    return item.space == kv::Space::Elements &&
           item.key.view().starts_with(static_cast<char>(table));
}

// Meets each secret of one item, and replaces it with a mark if it is to remove secrets.
class Visit {
public:
    Visit(kv::Facet facet, const kv::Item& item, bool removes) : removes_(removes) {
        if (facet == kv::Facet::Names && is_in(item, kEntryTable) &&
            item.key.size() == kEntryKeyBytes)
            entry(item.value);
        else if (facet == kv::Facet::Mqtt && is_in(item, mqtt::Table::BridgeSecrets))
            bridge(item);
        else if (facet == kv::Facet::Jobs && is_in(item, job::Table::Spec))
            spec(item.value);
        else if (facet == kv::Facet::Flows && is_in(item, flow::Table::Definition))
            definition(item.value);
        else if (facet == kv::Facet::Flows && is_in(item, flow::Table::Input))
            queued_call(item.value);
    }

    // Whether the item has a mark now. Only then do the other two have a meaning.
    bool has_mark() const { return has_mark_; }
    const Bytes& value() const { return value_; }
    // It is empty for a job, whose name is in another item.
    const std::string& name() const { return name_; }

private:
    void key(certificate::Secret& secret) {
        if (removes_ && secret.master_key.empty() && !secret.text.empty())
            secret = {.master_key = std::string(certificate::kLeftOut)};
        has_mark_ |= secret.master_key == certificate::kLeftOut;
    }

    // Returns true if the header is to have the mark as its value.
    bool header(std::string_view name, std::string_view value) {
        const bool is_marked =
            (value == kLeftOutHeader || (removes_ && value.size() >= kHeaderBytesLeast)) &&
            is_credential(name);
        has_mark_ |= is_marked;
        return is_marked;
    }

    // A value with a placeholder comes from the input or the results of a run, which users can see.
    void headers(json::Value* table, bool has_placeholders = false) {
        if (!table || table->kind != json::Value::Kind::Object) return;
        for (size_t i = 0; i + 1 < table->items.size(); i += 2) {
            json::Value& value = table->items[i + 1];
            if (has_placeholders && value.text.view().contains("${")) continue;
            if (header(table->items[i].text.view(), value.text.view()))
                value = {json::Value::Kind::String, Bytes::literal(kLeftOutHeader), {}};
        }
    }

    static json::Value* member(json::Value* object, std::string_view name) {
        if (!object || object->kind != json::Value::Kind::Object) return nullptr;
        for (size_t i = 0; i + 1 < object->items.size(); i += 2)
            if (object->items[i].text.view() == name) return &object->items[i + 1];
        return nullptr;
    }

    void entry(const Bytes& bytes) {
        auto decoded = names::decode_entry(bytes);
        if (!decoded) return;
        if (auto* one = std::get_if<names::Instance>(&*decoded)) return instance(*one);
        auto* rule = std::get_if<names::Rule>(&*decoded);
        if (!rule || rule->text.empty()) return;
        if (rule->key == certificate::kAccountKey)
            account(rule->text);
        else if (rule->key.starts_with(certificate::kPrefix))
            certificate_in(rule->text);
        else if (rule->key.starts_with("route "))
            route(rule->text);
        if (!has_mark_) return;
        name_ = rule->key;
        value_ = names::encode(*rule);
    }

    void instance(names::Instance& one) {
        if (!one.profile) return;
        for (names::NamedCheck& check : one.profile->checks)
            for (auto& [name, value] : check.probe.headers)
                if (header(name, value)) value = kLeftOutHeader;
        if (!has_mark_) return;
        name_ = "check of " + one.service;
        value_ = names::encode(one);
    }

    void account(std::string& text) {
        auto one = members::decode<certificate::Account>(Bytes::copy(text));
        if (!one) return;
        key(one->key);
        key(one->binding_key);
        text = members::encode(*one).str();
    }

    void certificate_in(std::string& text) {
        auto one = members::decode<certificate::Certificate>(Bytes::copy(text));
        if (!one) return;
        if (one->issued) key(one->issued->key);
        // A restored cluster replaces a certificate that it cannot serve.
        if (has_mark_ && one->renewal) certificate::ask_now(*one->renewal);
        if (one->renewal) key(one->renewal->key);
        text = members::encode(*one).str();
    }

    void route(std::string& text) {
        auto document = json::parse(Bytes::copy(text));
        if (!document) return;
        for (const std::string_view verb : {"set", "add"})
            headers(member(member(&*document, "request-headers"), verb));
        if (has_mark_) text = json::document_of(*document);
    }

    void bridge(const kv::Item& item) {
        auto stored = members::decode<mqtt::BridgeSecrets>(item.value);
        if (!stored) return;
        if (removes_ && (stored->password || !stored->files.key.empty()))
            *stored = {.are_left_out = true};
        has_mark_ = stored->are_left_out;
        name_ = "bridge " + std::string(item.key.view().substr(1));
        value_ = members::encode(*stored);
    }

    void spec(const Bytes& bytes) {
        auto stored = members::decode<job::Spec>(bytes);
        if (!stored) return;
        for (job::Variable& secret : stored->secrets) {
            if (removes_ && !secret.value.empty()) secret.value = job::kLeftOutSecret;
            has_mark_ |= secret.value == job::kLeftOutSecret;
        }
        if (has_mark_) value_ = members::encode(*stored);
    }

    void definition(const Bytes& text) {
        auto document = json::parse(text);
        json::Value* steps = document ? member(&*document, "step") : nullptr;
        if (!steps) return;
        const bool is_list = steps->kind == json::Value::Kind::Array;
        for (json::Value& step : is_list ? std::span(steps->items) : std::span(steps, 1))
            for (json::Value* action : {&step, member(&step, "compensation")})
                headers(member(action, "headers"), true);
        name_ = "flows";
        if (has_mark_) value_ = Bytes::copy(json::document_of(*document));
    }

    // The input of any other run is JSON, which is never the exact encoding of a call.
    void queued_call(const Bytes& input) {
        auto call = members::decode<flow::QueuedCall>(input);
        if (!call || call->headers.empty() || members::encode(*call) != input) return;
        for (size_t i = 0; i + 1 < call->headers.size(); i += 2)
            if (header(call->headers[i].view(), call->headers[i + 1].view()))
                call->headers[i + 1] = Bytes::literal(kLeftOutHeader);
        name_ = "queued calls";
        if (has_mark_) value_ = members::encode(*call);
    }

    const bool removes_;
    bool has_mark_ = false;
    Bytes value_;
    std::string name_;
};

}  // namespace

Result<Bytes> leave_out(kv::Facet facet, const Bytes& items) {
    std::vector<kv::Item> all = TRY(kv::decode_items(items));
    wire::Writer out(items.size());
    for (kv::Item& item : all) {
        if (const Visit visit(facet, item, true); visit.has_mark()) item.value = visit.value();
        kv::encode(out, item);
    }
    return out.take();
}

void Gaps::note(kv::Facet facet, const kv::Item& item) {
    if (facet == kv::Facet::Jobs && is_in(item, job::Table::Program))
        if (const auto program = members::decode<job::Program>(item.value))
            jobs_[job::key_of(job::Table::Spec, program->serial)] = program->name;
    const Visit visit(facet, item, false);
    if (!visit.has_mark()) return;
    names_.insert(facet == kv::Facet::Jobs ? "job " + jobs_[item.key.str()] : visit.name());
}

}  // namespace asterias::secrets
