#include "facet/parse/grammar.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/check.h"
#include "base/text.h"
#include "core/store/arguments.h"

namespace asterias::grammar {
namespace {

class Parser {
public:
    Parser(const Command& command, std::span<const Bytes> words, void* request,
           const Dialect& dialect)
        : command_(command), words_(words), request_(request), dialect_(dialect) {}

    Result<> run() {
        for (const Argument& argument : command_.fixed) {
            TRY(take(argument));
            while (argument.repeats() && !words_.empty())
                TRY(take(argument));
        }
        while (!words_.empty())
            TRY(take_option());
        return {};
    }

private:
    using What = Mistake::What;

    std::unexpected<Error> wrong(What what, const Argument* argument,
                                 std::string_view value = "") const {
        return refuse(dialect_.explain({what, command_, argument, keyword_, value}));
    }

    bool has_seen(size_t option) const { return seen_ >> option & 1; }

    Result<> take_option() {
        const std::span<const Argument> options = command_.options;
        keyword_ = std::exchange(words_, words_.subspan(1))[0].view();
        const auto option = std::ranges::find_if(options, [this](const Argument& one) {
            return std::ranges::equal(keyword_, one.keyword(), {}, lower_letter, lower_letter);
        });
        if (option == options.end()) return wrong(What::Unknown, nullptr);
        const size_t index = option - options.begin();
        if (has_seen(index) && !option->repeats() && !dialect_.takes_repeated_options)
            return wrong(What::Repeated, &*option);
        for (size_t i = index; options[i].traits.is_alternative; --i)
            if (has_seen(i - 1)) return wrong(What::Excluded, &*option);
        for (size_t i = index + 1; i < options.size() && options[i].traits.is_alternative; ++i)
            if (has_seen(i)) return wrong(What::Excluded, &options[i]);
        seen_ |= uint64_t{1} << index;
        return take(*option);
    }

    Result<> take(const Argument& argument) {
        const Type& type = argument.type;
        const size_t count = type.kind == Kind::Switch ? 0 : type.kind == Kind::Pair ? 2 : 1;
        if (words_.size() < count) return wrong(What::NoValue, &argument);
        Given given{std::exchange(words_, words_.subspan(count)).first(count)};
        if (count == 1) {
            const auto size = type.is_number() ? number_in(given.view())
                                               : static_cast<int64_t>(given.text().size());
            if (!size || *size < type.least || *size > type.most)
                return wrong(What::OutOfBounds, &argument, given.view());
            given.number = *size;
        }
        return argument.store(request_, given);
    }

    std::optional<int64_t> number_in(std::string_view text) const {
        if (dialect_.takes_leading_zeros && !text.starts_with('-')) return to_number<int64_t>(text);
        int64_t number = 0;
        return kv::parse_integer(text, number) ? std::optional(number) : std::nullopt;
    }

    const Command& command_;
    std::span<const Bytes> words_;  // the words not parsed yet
    void* const request_;
    const Dialect& dialect_;
    std::string_view keyword_;
    uint64_t seen_ = 0;  // a bit for each option
};

}  // namespace

std::string Argument::member() const {
    if (traits.member == kHidden || type.kind == Kind::Body || type.kind == Kind::MediaType)
        return "";
    if (!traits.member.empty()) return std::string(traits.member);
    std::string text(name);
    std::ranges::replace(text, '-', '_');
    return type.kind == Kind::Time ? text + "_ms" : text;
}

std::string Argument::flag() const {
    if (traits.flag == kHidden) return "";
    if (!traits.flag.empty()) return std::string(traits.flag);
    return std::string(is_option() ? "--" : "").append(name);
}

std::vector<const Argument*> Command::arguments() const {
    std::vector<const Argument*> all;
    for (const std::span<const Argument> some : {std::span(fixed), options})
        for (const Argument& argument : some)
            all.push_back(&argument);
    return all;
}

std::string Command::syntax() const {
    std::vector<std::string> parts;
    for (const Argument* argument : arguments()) {
        const std::string text(argument->syntax);
        if (!argument->is_option())
            parts.push_back(argument->repeats() ? text + " [" + text + " ...]" : text);
        else if (argument->traits.is_alternative)
            parts.back().insert(parts.back().size() - 1, "|" + text);
        else
            parts.push_back(argument->repeats() ? "[{" + text + "}...]" : "[" + text + "]");
    }
    return join_text(parts, " ");
}

bool Command::has_body() const {
    return std::ranges::any_of(fixed, [](auto& one) { return one.type.kind == Kind::Body; });
}

const Command& find(Table table, resp::CommandId id) {
    const auto found = std::ranges::find(table, id, &Command::id);
    CHECK(found != table.end(), "the table of a feature has a row for each of its commands");
    return *found;
}

const Command& find(Table table, int16_t call) {
    const auto found = std::ranges::find(table, call, [](auto& one) { return one.spec().call; });
    CHECK(found != table.end(), "only the call of a command has words to read");
    return *found;
}

std::string keywords_of(const Command& command) {
    return join_text(command.options, ", ", &Argument::keyword);
}

std::string explain(const Mistake& mistake) {
    using enum Mistake::What;
    if (mistake.what == Unknown)
        return "this command does not take '" + without_controls(mistake.keyword.substr(0, 64)) +
               (mistake.command.options.empty() ? "'" : "'; its options are ") +
               keywords_of(mistake.command);
    if (mistake.what == NoValue) return "the last option lacks a value";
    if (mistake.what == OutOfBounds) return std::string(mistake.argument->type.error);
    const std::string keyword(mistake.argument->keyword());
    if (mistake.what == Repeated) return keyword + " is given twice";
    return std::string(mistake.argument[-1].keyword()) + " and " + keyword + " exclude each other";
}

std::unexpected<Error> refuse(std::string_view text) {
    return fail(Errc::InvalidArgument, "ERR " + std::string(text));
}

Result<> read(const Command& command, std::span<const Bytes> words, void* request,
              const Dialect& dialect) {
    return Parser(command, words, request, dialect).run();
}

}  // namespace asterias::grammar
