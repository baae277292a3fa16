#!/usr/bin/env bash
# packaging/build.sh PROGRAM DIRECTORY: a Debian package of the program, in that directory.
set -euo pipefail
program="$(realpath "$1")" out="$2"
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
version="$("$program" --version | grep -o '[0-9][0-9.]*' | head -n 1)"
root="$out/root"
rm -rf "$root" "$out/debian"
mkdir -p "$root/DEBIAN" "$out/debian"

install -D -m 755 "$program" "$root/usr/bin/asterias"
strip --strip-unneeded "$root/usr/bin/asterias"
install -D -m 644 "$here/asterias.service" "$root/lib/systemd/system/asterias.service"
install -D -m 644 "$here/node.toml" "$root/etc/asterias/node.toml"
install -D -m 644 -t "$root/usr/share/asterias" "$here"/monitoring/*
install -D -m 644 "$here/../LICENSE" "$root/usr/share/doc/asterias/copyright"
install -D -m 644 /dev/null "$root/usr/share/man/man1/asterias.1.gz"
"$program" help --man | gzip -9n >"$root/usr/share/man/man1/asterias.1.gz"
completion() {
    install -D -m 644 /dev/null "$root/usr/share/$2"
    "$program" completion "$1" >"$root/usr/share/$2"
}
completion bash bash-completion/completions/asterias
completion zsh zsh/vendor-completions/_asterias
completion fish fish/vendor_completions.d/asterias.fish

echo /etc/asterias/node.toml >"$root/DEBIAN/conffiles"
install -m 755 "$here/postinst" "$here/prerm" "$here/postrm" "$root/DEBIAN"
printf 'Source: asterias\nPackage: asterias\n' >"$out/debian/control" # dpkg-shlibdeps wants one
libraries="$(cd "$out" && dpkg-shlibdeps -O root/usr/bin/asterias | sed 's/^shlibs:Depends=//')"
cat >"$root/DEBIAN/control" <<CONTROL
Package: asterias
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: The Asterias project
Installed-Size: $(du -sk "$root" | cut -f 1)
Depends: $libraries, passwd, procps
Suggests: rclone
Section: database
Priority: optional
Description: many machines, one computer
 A server that speaks the Redis protocol, with data replicated by Raft: each
 acknowledged write is on disk on a majority of the nodes that hold it.
CONTROL
package="$out/asterias_${version}_$(dpkg --print-architecture).deb"
dpkg-deb --root-owner-group --build "$root" "$package" >/dev/null
echo "$package"
