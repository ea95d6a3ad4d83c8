#!/usr/bin/env bash
# Usage: build.sh [ARCH PROGRAMS OUT]
# Builds the deb and the rpm in the directory OUT from the binaries in the directory PROGRAMS. The version and the
# completions come from those in bin/static, which run on this machine. Run it with "make package" or "make release".
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3
umask 022

ARCH=${1:-$("$go" env GOARCH)} PROGRAMS=${2:-bin/static} OUT=${3:-bin/package}
# v1.2.3-rc.1 becomes 1.2.3~rc.1, which both package managers sort before 1.2.3.
VERSION=$(bin/static/vtopd --version | sed 's/.* v\?//; s/^devel$/0.0.0-devel/; s/-/~/; s/-/./g')
MAINTAINER=${MAINTAINER:-$(git log -1 --format='%an <%ae>')} ||
  { echo 'outside a Git checkout, set MAINTAINER="Name <address>"' >&2; exit 1; }
export ARCH PROGRAMS OUT VERSION MAINTAINER

mkdir -p "$OUT"
rm -rf "$OUT"/vtop_*.deb "$OUT"/vtop-*.rpm "$OUT/files"
# The packages must not inherit the modes of a private checkout.
mkdir "$OUT/files"
cp -R README.md docs packaging/{vtopd.service,lintian-overrides} "$OUT/files"
chmod -R u=rwX,go=rX "$OUT/files"
bin/static/vtopctl completion bash >"$OUT/vtopctl.bash"
gzip -9n >"$OUT/changelog.gz" <<END
vtop ($VERSION) unstable; urgency=medium

  * See CHANGELOG.md in the source tree.

 -- $MAINTAINER  $(date -uR -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}")
END
for format in deb rpm; do
  "$go" run "$nfpm" package --config packaging/nfpm.yaml --packager "$format" --target "$OUT/"
done
