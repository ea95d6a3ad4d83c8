#!/usr/bin/env bash
# Usage: static.sh OS ARCH DIR
# Builds both programs without cgo in DIR. For Linux, it adds the other files that the Containerfile copies.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} os=$1 arch=$2 dir=$3
umask 022 # the image's user must be able to read its files

CGO_ENABLED=0 GOOS=$os GOARCH=$arch "$go" build -trimpath -ldflags '-s -w' -o "$dir/" ./cmd/vtopd ./cmd/vtopctl
[ "$os" = linux ] || exit 0

# The image has no mkdir. "vtopd upgrade-check" and "vtopctl drill restore" need /tmp.
mkdir -p "$dir/data/vtop" "$dir"/root/{tmp,var/lib,etc/ssl/certs}
chmod 0750 "$dir/data/vtop"
chmod 1777 "$dir/root/tmp"
GOOS='' GOARCH='' "$go" run -C tools ./cacerts >"$dir/root/etc/ssl/certs/ca-certificates.crt"
