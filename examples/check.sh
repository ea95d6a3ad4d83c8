#!/usr/bin/env bash
# Lints or tests the examples, and installs the libraries and tools that they need.
set -euo pipefail

examples=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(dirname "$examples")
PATH=$root/bin/node/bin:$PATH # .ci/install puts Node.js there if the system's is too old

usage() {
	echo "usage: examples/check.sh lint|test [go|java|python|javascript]..." >&2
	exit 2
}

fail() {
	echo "examples/check.sh: $*" >&2
	exit 1
}

need() {
	local program
	for program; do
		command -v "$program" >/dev/null || fail "the $language example needs $program, which is not on PATH"
	done
}

# install_once STAMP PINS COMMAND runs COMMAND unless the file STAMP shows that it has succeeded with the same PINS.
install_once() {
	if [[ ! -f $1 || $(<"$1") != "$2" ]]; then
		rm -f "$1"
		"$3"
		echo "$2" >"$1"
	fi
}

prepare_go() { need go; }

lint_go() {
	local staticcheck
	staticcheck=$(cd "$root" && go tool -modfile=tools/go.mod -n staticcheck)
	go vet ./...
	"$staticcheck" ./...
	go mod tidy -diff
}

test_go() { go test -count=1 ./...; }

# Maven downloads what is missing into its own repository, ~/.m2 by default.
prepare_java() { need java mvn; }

# pom.xml passes -Xlint:all -Werror to javac. A short run is faster without the JVM's optimizing compiler.
lint_java() { MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}" mvn --batch-mode --quiet test-compile checkstyle:check; }

test_java() { mvn --batch-mode --no-transfer-progress test; }

prepare_python() {
	need python3
	# A virtual environment works only in its own directory, and with the Python that created it.
	install_once .venv/installed "$(pwd && python3 --version && cksum requirements*.txt)" install_python
}

install_python() {
	python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' || fail "the python example needs Python 3.11 or later"
	python3 -m venv --clear .venv
	.venv/bin/pip install --quiet --disable-pip-version-check -r requirements-dev.txt
}

lint_python() {
	.venv/bin/ruff check
	.venv/bin/ruff format --check
	.venv/bin/mypy
}

test_python() { .venv/bin/pytest; }

prepare_javascript() {
	need node npm
	local version
	version=$(node --version)
	printf '%s\n' v20.19.0 "$version" | sort -CV || fail "the javascript example needs Node.js 20.19 or later, found $version"
	install_once node_modules/.installed "$(node --version && cksum package.json package-lock.json)" install_javascript
}

install_javascript() {
	npm ci --ignore-scripts --no-audit --no-fund
	# Some packages contain Go files. This keeps them out of ./... in the repository's module.
	echo "module node_modules" >node_modules/go.mod
}

lint_javascript() { npm run --silent lint; }

test_javascript() { npm test --silent; }

[[ ${1:-} == lint || ${1:-} == test ]] || usage
action=$1
shift
(($# > 0)) || set -- go java python javascript
for language; do
	[[ $language =~ ^(go|java|python|javascript)$ ]] || usage
done

if [[ $action == test ]]; then
	VTOPD=${VTOPD:-$root/bin/vtopd}
	command -v "$VTOPD" >/dev/null || fail "$VTOPD not found; run make build, or set VTOPD"
	# The tests run in other directories.
	[[ $VTOPD != */* || $VTOPD == /* ]] || VTOPD=$PWD/$VTOPD
	export VTOPD
fi

for language; do
	echo "== $action examples/$language"
	cd "$examples/$language"
	"prepare_$language"
	"${action}_$language"
done
