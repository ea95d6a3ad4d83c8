#!/usr/bin/env bash
# Generates Go code next to every .proto file, with the plugin pinned by go.mod.
#   tools/generate.sh           writes the generated files
#   tools/generate.sh --check   writes nothing; fails if a committed file is out of date
set -euo pipefail
cd "$(dirname "$0")/.."
if ! command -v protoc >/dev/null; then
  echo "protoc is needed: apt-get install protobuf-compiler" >&2
  exit 1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go build -o "$work/bin/protoc-gen-go" google.golang.org/protobuf/cmd/protoc-gen-go
mkdir "$work/out"
stale=0
while read -r proto; do
  PATH="$work/bin:$PATH" protoc -I . --go_out="$work/out" --go_opt=paths=source_relative "$proto"
done < <(git ls-files '*.proto')
while read -r made; do
  rel=${made#"$work/out/"}
  if [ "${1:-}" = --check ]; then
    if ! cmp -s "$made" "$rel"; then
      echo "$rel is out of date: run tools/generate.sh and commit" >&2
      stale=1
    fi
  else
    mkdir -p "$(dirname "$rel")"
    cp "$made" "$rel"
  fi
done < <(find "$work/out" -type f | sort)
exit $stale
