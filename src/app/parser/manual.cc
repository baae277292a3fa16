// The tree of commands as a manual page, in the macros of man(7).
#include "app/parser/help.h"
#include "base/text.h"
#include "client/console/version.h"

namespace asterias::app {
namespace {

// As roff takes it for text: nothing is a request, a minus stays one that can be copied.
std::string roff(const std::string& text) {
    std::string out;
    bool begins = true;  // a line
    for (const char c : text) {
        if (begins && (c == '.' || c == '\'')) out += "\\&";
        if (c == '\\')
            out += "\\e";
        else if (c == '-')
            out += "\\-";
        else
            out += c;
        begins = c == '\n';
    }
    return out;
}

std::string synopsis(const cli::Command& command) {
    std::string text = ".B " + roff(command.path()) + "\n";
    for (const auto& option : command.options) {
        if (!option.is_positional()) continue;
        const std::string name = option.names[0] + (repeats(option) ? "..." : "");
        text += ".RI " + std::string(option.is_required ? "" : "[ ") + roff(name) +
                (option.is_required ? "" : " ]") + "\n";
    }
    if (!command.commands.empty()) text += ".I command\n";
    return text + "[options]\n";
}

std::string paragraph(const cli::Option& option) {
    std::string text = ".TP\n.B " + roff(join_text(option.names, ", ")) + "\n" + roff(option.help);
    if (!option.choices.empty()) text += " (" + roff(join_text(option.choices, ", ")) + ")";
    if (!option.is_flag() && !option.default_text.empty())
        text += "; default: " + roff(option.default_text);
    return text + ".\n";
}

}  // namespace

std::string manual_of(const cli::Command& root, const std::string& version) {
    std::string text = ".\\\" Made by: asterias help --man\n.TH ASTERIAS 1 \"\" \"asterias " +
                       version +
                       "\" \"User commands\"\n"
                       ".SH NAME\nasterias \\- many machines, one computer\n"
                       ".SH SYNOPSIS\n.B asterias\n.I command\n[options]\n"
                       ".SH DESCRIPTION\n" +
                       roff(root.help) + "\n.SH COMMANDS\n";
    for (const auto* command : all_of(root)) {
        if (!command->parent) continue;
        text += ".SS " + roff(command->path()) + "\n" + roff(command->help) + ".\n.PP\n" +
                synopsis(*command);
        for (const auto& option : command->options)
            if (option.names[0] != "--help") text += paragraph(option);
        if (!command->footer.empty()) text += ".PP\n.nf\n" + roff(command->footer) + "\n.fi\n";
    }
    text += ".SH EXIT STATUS\n";
    for (const ExitCode& each : exit_codes())
        text += ".TP\n.B " + std::to_string(each.code) + "\n" + roff(each.means) + ".\n";
    return text +
           ".SH ENVIRONMENT\n"
           ".TP\n"
           ".B ASTERIAS_PASSWORD\n"
           "The password, if\n"
           ".B \\-\\-password\\-file\n"
           "is not given.\n"
           ".TP\n"
           ".B ASTERIAS_...\n"
           "The settings of serve: each flag in capital letters, with _ for \\-.\n";
}

}  // namespace asterias::app
