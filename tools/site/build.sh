#!/usr/bin/env bash
# Builds the manual in bin/site, or with the argument "lint" checks its scripts. The first run downloads the tools
# into bin/site-tools. Later runs, and the site itself, need no network.
set -euo pipefail
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
tools=$root/bin/site-tools
export PATH=$root/bin/node/bin:$PATH PYTHONDONTWRITEBYTECODE=1 # .ci/install puts Node.js there if it is missing

fail() {
  echo "tools/site/build.sh: $*" >&2
  exit 1
}

# once NAME PINS COMMAND... runs the command, unless it has succeeded with the same pins.
once() {
  local stamp=$tools/$1.installed pins=$2
  shift 2
  if [[ ! -f $stamp || $(<"$stamp") != "$pins" ]]; then
    rm -f "$stamp"
    "$@"
    echo "$pins" >"$stamp"
  fi
}

pip_install() { "$tools/venv/bin/pip" install --quiet --disable-pip-version-check -r "$1"; }

install_mkdocs() {
  python3 -c 'import sys, ensurepip; sys.exit(sys.version_info < (3, 11))' ||
    fail "the site needs Python 3.11 or later with venv. On Debian, install python3-venv"
  echo "installing MkDocs in bin/site-tools"
  rm -f "$tools/linters.installed"
  python3 -m venv --clear "$tools/venv"
  pip_install requirements.txt
}

# install_script PACKAGE VERSION SHA256 FILE takes one file and the license from a package of npm.
install_script() {
  command -v npm >/dev/null || fail "the site needs npm, to download $1. Install Node.js"
  local dir=$tools/vendor/$1 archive=$tools/$1-$2.tgz
  (cd "$tools" && npm pack --loglevel=error "$1@$2" >/dev/null)
  [[ $(python3 -c 'import hashlib, sys; print(hashlib.sha256(sys.stdin.buffer.read()).hexdigest())' <"$archive") == "$3" ]] ||
    fail "$archive does not have the SHA-256 $3. Check the registry of npm"
  rm -rf "$dir" && mkdir -p "$dir"
  tar -xzf "$archive" -C "$dir" --strip-components=1 "package/$4" package/LICENSE
  rm "$archive"
}

script() { once "$1" "$*" install_script "$@"; }

mkdir -p "$tools"
# A virtual environment works only in its own directory, and with the Python that created it.
once mkdocs "$tools $(python3 --version 2>&1) $(cksum requirements.txt)" install_mkdocs

if [[ ${1:-} == lint ]]; then
  once linters "$(cksum requirements-dev.txt)" pip_install requirements-dev.txt
  "$tools/venv/bin/ruff" check
  "$tools/venv/bin/ruff" format --check
  "$tools/venv/bin/mypy"
  # The JavaScript example has the tools for site.js.
  eslint=$root/examples/javascript/node_modules/.bin/eslint
  [[ -x $eslint ]] || "$root/examples/check.sh" lint javascript
  "${eslint%/*}/tsc" --noEmit --allowJs --checkJs --strict --target es2022 theme/site.js
  (cd "$root/examples/javascript" && "$eslint" --stdin --stdin-filename main.js) <theme/site.js
  exit
fi

script mermaid 11.17.2 6ad2f42c3fc26bbf9e45cbb6d11898972573ea52b33a5f4ff51952899f950ffd dist/mermaid.min.js
script iframe-worker 1.0.4 e8c5d12d87829c503afba01d67772ea9f4aba5b7ae57a0c98e1917711030efbb shim/index.js
# The pinned versions work together, so their notices about later ones are left out.
NO_MKDOCS_2_WARNING=1 "$tools/venv/bin/mkdocs" build 2>&1 | sed '/DeprecationWarning/,/^$/d'
echo "Open file://$root/bin/site/index.html"
