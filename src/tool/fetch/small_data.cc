// The Redis port has no commands for this data, so a node writes it.
#include "edge/application/small_data.h"

#include "base/big_endian.h"
#include "facet/etcd/store.h"
#include "facet/file/records.h"
#include "facet/mqtt/records.h"
#include "tool/fetch/fetch.h"

namespace asterias::app::fetch {
namespace {

using edge_application::SmallData, users::Claim;

class SmallDataReader {
public:
    SmallDataReader(const Job& job, const TakePart& take) : job_(job), take_(take) {}

    Result<> add_etcd_keys(const Claim& claim);
    Result<> add_retained(const Claim& claim);
    Result<> add_znodes(const std::string& top);
    Result<> add_bucket(const std::string& name);
    Result<> flush() {
        bytes_ = 0;
        if (std::exchange(count_, 0) == 0) return {};
        return take_(members::encode(std::exchange(part_, {})));
    }

private:
    Result<> note_added(size_t bytes) {
        constexpr size_t kPartItems = 128, kPartBytes = size_t{1} << 20;
        bytes_ += bytes;
        ++count_;
        return count_ < kPartItems && bytes_ < kPartBytes ? Result<>() : flush();
    }

    const Job& job_;
    const TakePart& take_;
    SmallData part_;
    size_t count_ = 0, bytes_ = 0;
};

// A key with a lease stands for a client that was running, so it does not come back.
Result<> SmallDataReader::add_etcd_keys(const Claim& claim) {
    using Section = etcd::Store::Section;
    const Records records = TRY(job_.source.records_of(kv::Facet::Etcd));
    std::vector<etcd::Erasure> erasures;
    TRY(records.for_each<Bytes>(kv::key_of(Section::Erasures),
                                [&](std::string_view key, const Bytes& record) {
                                    erasures.push_back(etcd::erasure_in(key, record));
                                    return Result<>();
                                }));
    const auto add = [&](std::string_view own, const Bytes& record) -> Result<> {
        const Bytes key = Bytes::copy(own.substr(1));
        const etcd::Version version = etcd::version_in(record);
        const auto covers = [&](const etcd::Erasure& one) { return one.covers(key, version); };
        if (!claim.has(key.view()) || version.lease != 0 || std::ranges::any_of(erasures, covers))
            return {};
        const Bytes change = TRY(records.ordered().need<Bytes>(big_endian(version.position)));
        part_.etcd_keys.push_back({key, etcd::value_in_change(change)});
        return note_added(change.size());
    };
    return records.for_each<Bytes>(kv::key_of(Section::Keys, claim.name), add);
}

Result<> SmallDataReader::add_retained(const Claim& claim) {
    const Records records = TRY(job_.source.records_of(kv::Facet::Mqtt));
    const auto add = [&](std::string_view key, const mqtt::Kept& kept) -> Result<> {
        if (!claim.has(key.substr(1))) return {};
        const mqtt::Content& content = kept.content;
        mqtt::Message message =
            content.message
                ? *content.message
                : TRY(records.need<mqtt::Message>(kv::key_of(mqtt::Table::Body, content.body)));
        if (message.expiry_s) {
            const int64_t age_s =
                std::max<int64_t>(0, job_.link.now_ms() - content.stored_ms) / 1000;
            if (age_s >= *message.expiry_s) return {};
            *message.expiry_s -= static_cast<uint32_t>(age_s);
        }
        part_.retained.push_back(std::move(message));
        return note_added(content.bytes);
    };
    const std::string start = claim.name.substr(0, claim.name.size() - claim.is_prefix);
    return records.for_each<mqtt::Kept>(kv::key_of(mqtt::Table::Kept, start), add);
}

Result<> SmallDataReader::add_znodes(const std::string& top) {
    using zookeeper::Node;
    const Records records = TRY(job_.source.records_of(kv::Facet::ZooKeeper));
    const std::string new_top = job_.as == job_.name ? top : "/" + job_.as;
    const auto add = [&](std::string_view key, Node node) -> Result<> {
        if (node.owner != 0) return {};
        const std::string path = zookeeper::path_in(Bytes::copy(key));
        if (node.size > node.data.size())
            node.data = TRY(records.need<Bytes>(kv::key_of(zookeeper::Table::Data, path)));
        part_.znodes.all.push_back({new_top + path.substr(top.size()), node});
        return note_added(path.size() + node.size + node.acl.size());
    };
    const std::string key = zookeeper::node_key(top);
    if (const auto node = TRY(records.get_as<Node>(key))) TRY(add(key, *node));
    for (const std::string& prefix : zookeeper::prefixes_below(top))
        TRY(records.for_each<Node>(prefix, add));
    return {};
}

// A copy admits no other users, sends no notifications, and neither deletes nor locks its files.
Result<> SmallDataReader::add_bucket(const std::string& name) {
    using file::Table;
    const Records records = TRY(job_.source.records_of(kv::Facet::Files));
    const auto stored = TRY(records.get_as<file::StoredBucket>(kv::key_of(Table::Bucket, name)));
    if (!stored) return {};
    SmallData::Bucket bucket{
        stored->shown, stored->versioning,
        TRY(records.get_as<file::Settings>(kv::key_of(Table::Documents, stored->id)))
            .value_or(file::Settings()),
        TRY(records.get_as<file::EventRules>(kv::key_of(Table::EventRules, stored->id)))
            .value_or(file::EventRules())};
    if (job_.as != job_.name) {
        bucket.shown = {job_.as};
        bucket.versioning.has_object_lock = false;
        bucket.events = {};
        std::erase_if(bucket.settings.documents, [](const file::Document& one) {
            using enum file::Document::Kind;
            return one.kind == Policy || one.kind == Acl || one.kind == Lifecycle;
        });
    }
    part_.buckets.push_back(bucket);
    return note_added(members::encode(bucket).size());
}

}  // namespace

Result<> read_small_data(const Job& job, const std::vector<Claim>& claims, const TakePart& take) {
    SmallDataReader reader(job, take);
    for (const Claim& claim : claims) {
        if (claim.kind == Claim::Kind::Etcd) TRY(reader.add_etcd_keys(claim));
        if (claim.kind == Claim::Kind::Mqtt) TRY(reader.add_retained(claim));
        if (claim.kind == Claim::Kind::ZooKeeper) TRY(reader.add_znodes(claim.name));
        if (claim.kind == Claim::Kind::Bucket) TRY(reader.add_bucket(claim.name));
    }
    return reader.flush();
}

}  // namespace asterias::app::fetch
