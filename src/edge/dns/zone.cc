#include "edge/dns/zone.h"

#include <charconv>
#include <ranges>

namespace asterias::edge_dns {
namespace {

using dns::Rcode, dns::Section, dns::Type;
using names::Instance, names::Path, names::Service;

constexpr std::string_view kServices = "service", kInstances = "instance", kServer = "ns";
// No other server copies the zone, so these only have to look usual.
constexpr uint32_t kRefreshS = 3600, kRetryS = 600, kExpireS = 86'400;
constexpr size_t kSrvBytesBeforeTarget = 18;

bool is_protocol(std::string_view label) { return label == "_tcp" || label == "_udp"; }

// Reads the address in 7.0.0.10.in-addr.arpa, or in 32 digits before ip6.arpa.
std::optional<names::Ip> reversed_address(const dns::Name& name) {
    const size_t digits = name.size() - 2;
    const bool is_v4 = name.size() == 6 && name[4] == "in-addr";
    if ((!is_v4 && (name.size() != 34 || name[32] != "ip6")) || name[digits + 1] != "arpa")
        return std::nullopt;
    std::array<char, 16> raw{};
    for (size_t i = 0; i < digits; ++i) {
        const std::string_view label = name[digits - 1 - i];
        const char* end = label.data() + label.size();
        uint8_t number = 0;
        const auto read = std::from_chars(label.data(), end, number, is_v4 ? 10 : 16);
        if (read.ec != std::errc() || read.ptr != end ||
            (label.size() > 1 && (!is_v4 || label[0] == '0')))
            return std::nullopt;
        char& byte = raw[is_v4 ? i : i / 2];
        byte = static_cast<char>(uint8_t(byte) << 4 | number);
    }
    return names::Ip::of({raw.data(), is_v4 ? 4 : raw.size()});
}

}  // namespace

// One query, while its response is written.
class Zone::Lookup {
public:
    Lookup(const Zone& zone, const Asked& asked, const dns::Query& query, dns::Writer& out)
        : zone_(zone), asked_(asked), name_(query.name), type_(query.type), out_(out) {}

    dns::Writer::Ending run() {
        const size_t own = name_.size() - std::min(name_.size(), zone_.labels_.size());
        bool is_ours = name_.size() >= zone_.labels_.size();
        for (size_t i = own; is_ours && i < name_.size(); ++i)
            is_ours = name_[i] == zone_.labels_[i - own];
        if (!is_ours) return reverse();
        if (!asked_.directory) return {Rcode::ServFail};
        origin_at_ = name_.place_of(own);
        const Rcode rcode = in_zone(own);
        if (rcode == Rcode::ServFail) return {rcode};
        if (out_.count(Section::Answer) == links_ && !is_cut_) add_soa(Section::Authority);
        return ending(rcode);
    }

private:
    const names::Directory& directory() const { return *asked_.directory; }
    bool asks(Type type) const { return type_ == type || type_ == Type::Any; }
    // A client cannot ask for more than TCP carries, so the flag would only make it fail.
    dns::Writer::Ending ending(Rcode rcode) const {
        return {rcode, true, is_cut_ && !asked_.is_over_tcp};
    }
    dns::Writer& begin(size_t owner, Type type) {
        return out_.pointer(owner).fields(type, zone_.settings_.ttl_s);
    }
    bool end_answer() {
        is_cut_ |= !out_.end(Section::Answer);
        return !is_cut_;
    }
    // Begins at a changing item, and goes on while `add` returns true.
    template <typename Item, typename Add>
    void in_turn(std::span<const Item> items, Add add) const {
        const size_t first = items.empty() ? 0 : zone_.turn_ % items.size();
        if (std::ranges::all_of(items.subspan(first), add))
            std::ignore = std::ranges::all_of(items.first(first), add);
    }

    dns::Writer::Ending reverse() {
        const auto address = asks(Type::Ptr) ? reversed_address(name_) : std::nullopt;
        if (!address) return {Rcode::Refused};
        if (!asked_.directory) return {Rcode::ServFail};
        directory().for_each_at(*address, [this](std::string_view id) {
            begin(owner_, Type::Ptr).text(id).text(kInstances).raw(zone_.origin_);
            return end_answer();
        });
        if (out_.count(Section::Answer) == 0) return {Rcode::Refused};
        return ending(Rcode::NoError);
    }

    // The name has `own` labels before the origin.
    Rcode in_zone(size_t own) {
        if (own == 0) return at_origin();
        const std::string_view branch = name_[own - 1];
        if (branch == kServices) return own == 1 ? Rcode::NoError : in_services(own - 1);
        if (branch == kInstances && own <= 2) return own == 1 ? Rcode::NoError : of_instance();
        if (branch != kServer || own != 1) return Rcode::NxDomain;
        if (const auto& server = zone_.settings_.server) add_address(*server);
        return Rcode::NoError;
    }

    Rcode at_origin() {
        if (asks(Type::Soa)) add_soa(Section::Answer);
        if (type_ != Type::Ns) return Rcode::NoError;
        const size_t server_at = begin(owner_, Type::Ns).size();
        out_.text(kServer).pointer(origin_at_);
        if (const auto& server = zone_.settings_.server; end_answer() && server) {
            begin(server_at, type_of(*server)).raw(server->raw());
            out_.end(Section::Additional);
        }
        return Rcode::NoError;
    }

    void add_soa(Section section) {
        begin(origin_at_, Type::Soa).text(kServer).pointer(origin_at_);
        out_.text("hostmaster").pointer(origin_at_).u32(asked_.serial);
        out_.u32(kRefreshS).u32(kRetryS).u32(kExpireS).u32(zone_.settings_.ttl_s);
        is_cut_ |= !out_.end(section);
    }

    static Type type_of(const names::Ip& address) { return address.is_v4() ? Type::A : Type::Aaaa; }
    bool add_address(const names::Ip& address) {
        if (!asks(type_of(address))) return true;
        begin(owner_, type_of(address)).raw(address.raw());
        return end_answer();
    }

    Rcode of_instance() {
        const auto found = directory().instances().find(name_[0]);
        if (found == directory().instances().end()) return Rcode::NxDomain;
        const Instance* one = *found;
        if (!one->is_healthy()) return Rcode::NoError;
        add_address(one->address);
        add_details({&one, 1});
        return Rcode::NoError;
    }

    // The name has `labels` before the branch of the services.
    Rcode in_services(size_t labels) {
        const bool is_protocol_only = is_protocol(name_[0]);
        if (labels >= 2 && name_[0].starts_with('_') && is_protocol(name_[1])) protocol_ = name_[1];
        Path path;
        const auto add = [&path](std::string_view label) {
            return !label.empty() && !label.contains('/') &&
                   (path.view().empty() || path.append("/")) && path.append(label);
        };
        for (size_t i = labels; i > (!protocol_.empty() ? 2 : is_protocol_only ? 1 : 0); --i)
            if (!add(name_[i - 1])) return Rcode::NxDomain;
        if (!protocol_.empty() && !add(name_[0].substr(1))) return Rcode::NxDomain;
        if (protocol_.empty() && is_protocol_only) {
            const bool exists =
                path.view().empty() || directory().has_names_below(path.view()) ||
                (directory().resolve(path) && directory().has_names_below(path.view()));
            return exists ? Rcode::NoError : Rcode::NxDomain;
        }
        return names::is_name(path.view()) ? of_service(path) : Rcode::NxDomain;
    }

    Rcode of_service(Path& path) {
        const Service* service = directory().service(path.view());
        if (!service || service->all.empty()) {
            if (Path end = path; !asks(Type::Cname) && !directory().resolve(end))
                return Rcode::ServFail;
            const auto look = [this](std::string_view name) { return directory().meaning(name); };
            while (names::follow_link(path, look) == names::Hop::Link) {
                if (!add_link(path.view()) || asks(Type::Cname)) return Rcode::NoError;
                ++links_;
            }
            service = directory().service(path.view());
        }
        if (!service)
            return protocol_.empty() && directory().has_names_below(path.view()) ? Rcode::NoError
                                                                                 : Rcode::NxDomain;
        // ANY gets one set of records, as in RFC 8482.
        if (type_ == Type::Any)
            type_ = !protocol_.empty() ? Type::Srv : service->v4.empty() ? Type::Aaaa : Type::A;
        if (protocol_.empty() && (type_ == Type::A || type_ == Type::Aaaa))
            in_turn<names::Ip>(type_ == Type::A ? service->v4 : service->v6,
                               [this](const names::Ip& address) { return add_address(address); });
        add_details(service->healthy);
        return Rcode::NoError;
    }

    // The target owns the records that follow.
    bool add_link(std::string_view target) {
        const size_t target_at = begin(owner_, Type::Cname).size();
        for (bool is_leaf = true; !target.empty(); is_leaf = false) {
            const std::string_view label = target.substr(target.rfind('/') + 1);
            target.remove_suffix(std::min(target.size(), label.size() + 1));
            if (is_leaf && !protocol_.empty() && label.size() < names::kLabelBytesMax)
                out_.u8(label.size() + 1).raw("_").raw(label).text(protocol_);
            else
                out_.text(label);
        }
        out_.text(kServices).pointer(origin_at_);
        owner_ = target_at;
        return end_answer();
    }

    void add_details(std::span<const Instance* const> instances) {
        if (type_ == Type::Srv) add_targets(instances);
        if (type_ != Type::Txt) return;
        in_turn<const Instance*>(instances, [this](const Instance* one) {
            begin(owner_, Type::Txt).u8(3 + one->id.size()).raw("id=").raw(one->id);
            for (const auto& [name, value] : one->attributes)
                out_.u8(name.size() + 1 + value.size()).raw(name).raw("=").raw(value);
            return end_answer();
        });
    }

    // RFC 2782 forbids to compress a target. Addresses follow as far as they fit.
    void add_targets(std::span<const Instance* const> instances) {
        size_t record_at = out_.size();
        in_turn<const Instance*>(instances, [this](const Instance* one) {
            begin(owner_, Type::Srv).u16(1).u16(one->weight).u16(one->port);
            out_.text(one->id).text(kInstances).raw(zone_.origin_);
            return end_answer();
        });
        if (is_cut_) return;
        in_turn<const Instance*>(instances, [&](const Instance* one) {
            const size_t target_at = record_at + kSrvBytesBeforeTarget;
            record_at = target_at + 2 + one->id.size() + kInstances.size() + zone_.origin_.size();
            if (target_at < dns::kPointerEnd)
                out_.pointer(target_at);
            else
                out_.text(one->id).text(kInstances).pointer(origin_at_);
            out_.fields(type_of(one->address), zone_.settings_.ttl_s).raw(one->address.raw());
            return out_.end(Section::Additional);
        });
    }

    const Zone& zone_;
    const Asked& asked_;
    const dns::Name& name_;
    Type type_;
    dns::Writer& out_;
    size_t owner_ = dns::kHeaderBytes, origin_at_ = 0;  // places of names in the response
    size_t links_ = 0;                                  // answers that only lead to the result
    std::string_view protocol_;                         // if the name is one of RFC 2782
    bool is_cut_ = false;
};

Zone::Zone(Settings settings) : settings_(std::move(settings)) {
    for (const auto label : std::views::split(settings_.origin, '.')) {
        origin_.append(1, static_cast<char>(label.size())).append(std::string_view(label));
        if (!label.empty()) labels_.emplace_back(std::string_view(label));
    }
}

Zone::Answered Zone::answer(const Asked& asked, std::span<uint8_t> room) {
    dns::Query query;
    if (!dns::read_query(asked.message, query)) return {};
    const size_t most = asked.is_over_tcp ? dns::kMessageBytesMax
                                          : std::min(query.udp_bytes, settings_.udp_bytes_max);
    dns::Writer out(room.first(most), query, settings_.udp_bytes_max);
    // A plain counter would give a client that asks for A and AAAA in turn only every second one.
    turn_ = turn_ * 48'271 % 2'147'483'647;
    const dns::Writer::Ending ending = query.problem == Rcode::NoError
                                           ? Lookup(*this, asked, query, out).run()
                                           : dns::Writer::Ending{query.problem};
    return {out.finish(ending), ending};
}

}  // namespace asterias::edge_dns
