#include "edge/shared/commands/script_sources.h"

#include <algorithm>

#include "facet/lua/sha1.h"

namespace asterias::edge {
namespace {

constexpr size_t kCachedBytesMost = 16 * 1024 * 1024, kCachedEntryBytes = 256;
constexpr Duration kCheckedEvery = seconds(1);
constexpr size_t kAskedTogetherMost = 16;  // different sources; their reply fits into one frame
constexpr std::string_view kNoSourceInTime =
    "TRYAGAIN nothing was done: the keyspace default, which stores scripts and functions, did not "
    "answer in time (command-timeout). Run asterias why to see the reason";

std::span<kv::Command> parts_of(kv::Command& command) {
    return command.op == kv::Op::Batch ? std::span(command.batch) : std::span(&command, 1);
}

// It may change what a later command of its connection finds.
bool changes_sources(const kv::Command& command) {
    if (command.op == kv::Op::Batch) return std::ranges::any_of(command.batch, changes_sources);
    return kv::uses_scripts(command) && !kv::runs_script(command) && command.is_write();
}

Bytes in_scope_of(const kv::Command& call, const Bytes& name) {
    const uint16_t scope = kv::script_scope(call);
    return Bytes::copy(std::to_string(scope).append(" ").append(name.view()));
}

std::pair<kv::NamedBy, Bytes> name_in(const kv::Command& call) {
    return {kv::named_by(call), in_scope_of(call, call.values[kv::kScriptName])};
}

bool lacks_source(const kv::Command& command) {
    return kv::runs_script(command) && kv::named_by(command) != kv::NamedBy::Text &&
           command.values[kv::kScriptAttached].empty();
}

}  // namespace

void ScriptSources::execute(execute::Request&& request, execute::Completion&& done) {
    const execute::StreamId stream = request.stream;
    const bool is_behind = !held_.empty() && held_.contains(stream);
    if (!is_behind && (!kv::uses_scripts(request.command) || prepare(request).empty()))
        return gateway_.strategy.execute(std::move(request), std::move(done));
    std::deque<Held>& queue = held_[stream];
    queue.push_back({std::move(request), std::move(done), gateway_.now()});
    if (!is_behind) ask(stream, queue);
}

std::vector<kv::Command*> ScriptSources::prepare(execute::Request& request) {
    std::vector<kv::Command*> lacking;
    const int64_t flush = resp::command_spec(resp::CommandId::ScriptFlush).call;
    const bool is_in_default = gateway_.strategy.goes_to_default(request.command);
    for (kv::Command& part : parts_of(request.command)) {
        if (part.op == kv::Op::Call && part.number == flush) {
            cache_.clear();
            cached_bytes_ = 0;
        }
        if (is_in_default || !kv::runs_script(part)) continue;
        if (kv::named_by(part) == kv::NamedBy::Text) remember(part, request.stream);
        if (lacks_source(part) && !attach_cached(part, request.stream)) lacking.push_back(&part);
    }
    return lacking;
}

// The script does not wait for this: an EVALSHA behind it finds it in the cache.
void ScriptSources::remember(const kv::Command& eval, execute::StreamId stream) {
    const Bytes& text = eval.values[kv::kScriptName];
    const Bytes digest = in_scope_of(eval, Bytes::copy(lua::sha1_hex(text.view())));
    const auto known = cache_.find(digest);
    if (known != cache_.end() && gateway_.now() - known->second.checked < kCheckedEvery) return;
    cache(digest, kv::Reply::bulk(text));
    if (kv::decode_terms(eval.values[kv::kScriptTerms]).reads_only) return;
    send(kv::remember_script(eval), stream, [](execute::Outcome) {});
}

bool ScriptSources::attach_cached(kv::Command& call, execute::StreamId stream) {
    const Bytes digest = name_in(call).second;
    const auto known = cache_.find(digest);
    if (kv::named_by(call) != kv::NamedBy::Digest || known == cache_.end()) return false;
    call.values[kv::kScriptAttached] = known->second.attachment;
    if (gateway_.now() - known->second.checked < kCheckedEvery) return true;
    known->second.checked = gateway_.now();
    send(kv::ask_for_source(call), stream,
         [self = anchor_.weak(), digest](execute::Outcome outcome) {
             if (self.get() && outcome.reply.text.view() == kv::kNoScript)
                 self.get()->cache(digest, outcome.reply);
         });
    return true;
}

// An error takes the script out of the cache.
void ScriptSources::cache(const Bytes& digest, const kv::Reply& source) {
    if (const auto old = cache_.extract(digest))
        cached_bytes_ -= kCachedEntryBytes + old.mapped().attachment.size();
    if (source.kind != kv::Reply::Kind::Bulk) return;
    if (cached_bytes_ > kCachedBytesMost) {
        cache_.clear();
        cached_bytes_ = 0;
    }
    const Cached& cached = cache_[digest.compact()] = {kv::attachment_of(source), gateway_.now()};
    cached_bytes_ += kCachedEntryBytes + cached.attachment.size();
}

void ScriptSources::advance(execute::StreamId stream) {
    std::deque<Held>& queue = held_.at(stream);
    for (; !queue.empty(); queue.pop_front()) {
        auto& [request, done, arrived, error] = queue.front();
        const Duration waited = gateway_.now() - arrived;
        if (error || waited >= request.remaining) {
            done({error.value_or(kv::Reply::error(kNoSourceInTime)), {}});
            continue;
        }
        if (kv::uses_scripts(request.command) && !prepare(request).empty())
            return ask(stream, queue);
        request.remaining -= waited;
        gateway_.strategy.execute(std::move(request), std::move(done));
    }
    held_.erase(stream);
}

// One question serves the commands at the head of the queue, up to one that changes the sources.
void ScriptSources::ask(execute::StreamId stream, std::deque<Held>& queue) {
    kv::Command questions{.op = kv::Op::Batch};
    std::vector<Name> names;
    size_t served = 0;
    for (Held& held : queue) {
        if (served > 0 &&
            (changes_sources(held.request.command) || names.size() == kAskedTogetherMost))
            break;
        ++served;
        for (const kv::Command& part : parts_of(held.request.command)) {
            if (!lacks_source(part) || names.size() == kAskedTogetherMost) continue;
            Name name = name_in(part);
            if (std::ranges::find(names, name) != names.end()) continue;
            names.push_back(std::move(name));
            questions.batch.push_back(kv::ask_for_source(part));
        }
        if (changes_sources(held.request.command)) break;
    }
    send(std::move(questions), stream,
         [self = anchor_.weak(), stream, served,
          names = std::move(names)](execute::Outcome outcome) {
             if (self.get()) self.get()->on_sources(stream, served, names, outcome.reply);
         });
}

void ScriptSources::on_sources(execute::StreamId stream, size_t served,
                               const std::vector<Name>& names, const kv::Reply& sources) {
    const bool is_answered = sources.items.size() == names.size();
    std::map<Name, Bytes> attachments;
    for (size_t i = 0; is_answered && i < names.size(); ++i) {
        if (names[i].first == kv::NamedBy::Digest) cache(names[i].second, sources.items[i]);
        attachments[names[i]] = kv::attachment_of(sources.items[i]);
    }
    std::deque<Held>& queue = held_.at(stream);
    for (size_t at = 0; at < served; ++at)
        for (kv::Command& part : parts_of(queue[at].request.command)) {
            if (!lacks_source(part)) continue;
            const auto found = attachments.find(name_in(part));
            if (found != attachments.end()) part.values[kv::kScriptAttached] = found->second;
            if (!is_answered) queue[at].error = sources;
        }
    // The question may have waited behind earlier commands of the connection.
    if (is_answered)
        for (Held& held : queue)
            held.arrived = gateway_.now();
    advance(stream);
}

void ScriptSources::send(kv::Command command, execute::StreamId stream, execute::Completion done) {
    gateway_.strategy.execute({std::move(command), {}, gateway_.options.command_timeout, stream},
                              std::move(done));
}

}  // namespace asterias::edge
