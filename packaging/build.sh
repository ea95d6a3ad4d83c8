#!/usr/bin/env bash
# Builds the deb and the rpm in bin/package from the binaries in bin/static. Run it with "make package".
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3

# v1.2.3-rc.1 becomes 1.2.3~rc.1, which both package managers sort before 1.2.3.
VERSION=$(bin/static/vtopd --version | sed 's/.* v\?//; s/^devel$/0.0.0-devel/; s/-/~/; s/-/./g')
ARCH=$("$go" env GOARCH)
MAINTAINER=${MAINTAINER:-$(git log -1 --format='%an <%ae>')} ||
  { echo 'outside a Git checkout, set MAINTAINER="Name <address>"' >&2; exit 1; }
export VERSION ARCH MAINTAINER

rm -rf bin/package
mkdir -p bin/package
bin/static/vtopctl completion bash >bin/package/vtopctl.bash
gzip -9n >bin/package/changelog.gz <<END
vtop ($VERSION) unstable; urgency=medium

  * See CHANGELOG.md in the source tree.

 -- $MAINTAINER  $(date -R)
END
for format in deb rpm; do
  "$go" run "$nfpm" package --config packaging/nfpm.yaml --packager "$format" --target bin/package/
done
