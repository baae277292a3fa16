#include "service/agent/search.h"

#include "core/peer/peer.h"

namespace asterias::agent {
namespace {

constexpr uint64_t kReportTicks = seconds(60) / kTick;
constexpr size_t kFoundInPage = 100;

struct IndexPage {
    peer::Members found;  // if it is full, the search goes on behind the last
    uint64_t searched = 0;
    WIRE_FIELDS(found, searched)
};

constexpr uint32_t kTtlMax = 255;
constexpr size_t kWaitMillisMax = 30'000, kOpenHitsMax = 4096;

// Null for a hit.
const spread::Query* query_in(const spread::Search::Message& message) {
    return std::visit(
        [](const auto& body) -> const spread::Query* {
            if constexpr (requires { body.query; }) return &body.query;
            return nullptr;
        },
        message);
}

}  // namespace

struct Index::Search {
    Reply reply;
    std::string conditions;
    uint64_t operation, sites_left, searched = 0;
    peer::Members found{};
};

Index::Index(Agent& agent, Ledger& ledger, const Catalogue& catalogue, const Site& site)
    : agent_(agent),
      ledger_(ledger),
      catalogue_(catalogue),
      site_(site),
      calls_(agent, Channel::Index, ledger, std::bind_front(&Index::serve, this)) {
    agent.attach(*this);
    agent.add_command("find.index", {1, 1, std::bind_front(&Index::find, this)});
}

void Index::tick() {
    const bool is_due = (++ticks_ + agent_.self().life) % kReportTicks == 0;
    if (is_due) std::erase_if(reports_, [this](auto& each) { return !agent_.member(each.first); });
    if (std::exchange(version_, catalogue_.version()) != catalogue_.version() || is_due)
        informed_.clear();
    for (const NodeId super_peer : site_.super_peers()) {
        if (!informed_.insert(super_peer).second) continue;
        const Message report =
            Report{agent_.self().life, ticks_, words_of(catalogue_.attributes())};
        calls_.ask(super_peer, 0, peer::encode(report), [this, super_peer](const auto& answer) {
            if (!answer) informed_.erase(super_peer);
        });
    }
}

std::optional<Bytes> Index::serve(NodeId from, uint64_t operation, const Bytes& bytes) {
    const auto message = peer::decode<Message>(bytes);
    if (!message) return std::nullopt;
    if (const auto* question = std::get_if<Question>(&*message)) {
        ledger_.arrived(operation, from != agent_.self().id);
        return look_up(*question);
    }
    const auto& report = std::get<Report>(*message);
    const Member* member = agent_.member(from);
    if (!member || member->life != report.life) return std::nullopt;
    if (Report& held = reports_[from]; held.life != report.life || held.number < report.number)
        held = report;
    return Bytes();
}

std::optional<Bytes> Index::look_up(const Question& question) const {
    const auto where = conditions_of(question.conditions);
    if (!where) return std::nullopt;
    IndexPage page;
    for (auto at = reports_.upper_bound(question.after);
         at != reports_.end() && page.found.size() < kFoundInPage; ++at) {
        const Member* member = agent_.member(at->first);
        if (!member || !member->is_living() || member->life != at->second.life) continue;
        Labels attributes;
        for (const std::string& word : at->second.attributes)
            attributes.emplace(word.substr(0, word.find('=')), word.substr(word.find('=') + 1));
        ++page.searched;
        if (matches(*where, *member, attributes)) page.found.push_back(member->id);
    }
    return members::encode(page);
}

void Index::find(const Words& arguments, Reply reply) {
    if (const auto where = conditions_of(arguments[0]); !where)
        return reply(std::unexpected(where.error()));
    std::map<std::string, peer::Members> sites{{agent_.self().site, {}}};
    for (const auto& [id, member] : agent_.members())
        if (member.is_super_peer) sites[member.site].push_back(id);
    const auto search = std::make_shared<Search>(std::move(reply), arguments[0],
                                                 agent_.shard().entropy().next(), sites.size());
    for (const auto& [site, super_peers] : sites)
        ask(search, super_peers, {});
}

// Asks the last of `super_peers`, and the others if that is silent. With none, the site is done.
void Index::ask(std::shared_ptr<Search> search, peer::Members super_peers, NodeId after) {
    if (super_peers.empty()) {
        if (--search->sites_left > 0) return;
        const uint64_t all = agent_.living().size() + 1;
        return search->reply(listing(agent_, search->found)
                                 .add("unsearched", all - std::min(all, search->searched))
                                 .add("operation", std::to_string(search->operation))
                                 .text());
    }
    calls_.ask(super_peers.back(), search->operation,
               peer::encode(Message(Question{search->conditions, after})),
               [=, this](const std::optional<Bytes>& answer) {
                   const auto page = answer.and_then(members::decode<IndexPage>);
                   if (!page)
                       return ask(search, {super_peers.begin(), super_peers.end() - 1}, after);
                   const peer::Members& found = page->found;
                   search->searched += page->searched;
                   search->found.insert(search->found.end(), found.begin(), found.end());
                   if (found.size() < kFoundInPage || found.back() <= after)
                       return ask(search, {}, {});
                   ask(search, super_peers, found.back());
               });
}

Finder::Finder(Agent& agent, Ledger& ledger, const Catalogue& catalogue)
    : agent_(agent),
      ledger_(ledger),
      core_(agent.self().id, {}, Prng(agent.shard().entropy().next()), agent.self().life),
      hits_(agent, Channel::Hits, ledger, [this](NodeId from, uint64_t, const Bytes& hit) {
          on_datagram(from, hit);
          return Bytes();
      }) {
    core_.offer([&](const peer::Value& conditions) {
        const auto where = conditions_of(conditions);
        return where && matches(*where, agent.self(), catalogue.attributes());
    });
    agent.attach(Channel::Search, *this);
    for (const bool floods : {true, false})
        agent.add_command(floods ? "find.flood" : "find.walk",
                          {3, 3, [this, floods](const Words& words, Reply reply) {
                               if (const auto begun = begin(floods, words, reply); !begun)
                                   reply(std::unexpected(begun.error()));
                           }});
}

Result<void> Finder::begin(bool floods, const Words& arguments, const Reply& reply) {
    TRY(conditions_of(arguments[0]));
    const auto ttl = static_cast<uint32_t>(TRY(number_of(arguments[1], kTtlMax)));
    const milliseconds wait(TRY(number_of(arguments[2], kWaitMillisMax)));
    core_.set_neighbours(agent_.neighbours());
    const uint64_t number =
        floods ? core_.flood(arguments[0], ttl, true) : core_.walk(arguments[0], {.hops_max = ttl});
    open_.emplace(number, Open{reply, floods, wait});
    ledger_.arrived(number, 0);
    flush();
    return {};
}

void Finder::on_datagram(NodeId from, const Bytes& payload) {
    const auto message = peer::decode<spread::Search::Message>(payload);
    if (!message) return;
    if (const spread::Query* query = query_in(*message)) {
        if (query->item.size() > kConditionsBytesMax || query->hops_max > kTtlMax) return;
        ledger_.arrived(query->number, query->hops);
    }
    core_.set_neighbours(agent_.neighbours());
    core_.receive(from, *message);
    flush();
}

void Finder::flush() {
    for (const auto& [to, message] : core_.take_messages()) {
        if (const spread::Query* query = query_in(message)) {
            ledger_.sent(query->number);
            agent_.send(to, Channel::Search, peer::encode(message).view());
        } else if (hits_.open() < kOpenHitsMax) {
            hits_.ask(to, std::get<spread::Hit>(message).number, peer::encode(message),
                      [](const auto&) {});
        }
    }
    for (const spread::Hit& hit : core_.take_hits()) {
        Open& search = open_.at(hit.number);
        if (agent_.member(hit.holder) && search.found.insert(hit.holder).second)
            search.quiet = search.floods ? Duration{} : search.wait;
    }
}

void Finder::tick() {
    for (auto at = open_.begin(); at != open_.end();) {
        const auto search = at++;
        if ((search->second.quiet += kTick) <= search->second.wait) continue;
        const auto ended = open_.extract(search);
        const std::set<NodeId>& found = ended.mapped().found;
        core_.give_up(ended.key());
        ended.mapped().reply(listing(agent_, {found.begin(), found.end()})
                                 .add("operation", std::to_string(ended.key()))
                                 .text());
    }
}

}  // namespace asterias::agent
