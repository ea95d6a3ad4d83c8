#!/bin/sh
# Usage: sudo sh install.sh [--keep-data] [PACKAGE]
#
# Makes this machine a node: installs the deb or rpm of vtop if one is given, puts the files of this directory into
# /etc/vtop, and starts the service. It then deletes this copy of the directory, because that has keys.
# It changes nothing on a machine that has other settings or keys, nor without --keep-data on one that has the data of
# a node. After a failure, it can be run again.
set -eu

node='@NODE@'
store='@STORE@'

here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
config=/etc/vtop/vtopd.toml
drop_in=/etc/systemd/system/vtopd.service.d/store.conf
files="ca.crt $node.crt $node.key backup.key"
[ ! -e "$here/store-credentials" ] || files="$files store-credentials"

fail() {
  printf 'install.sh: %s\n' "$*" >&2
  exit 1
}

# keep fails if the file $2 exists, and is not the same as the file $1 of this directory.
keep() {
  [ ! -e "$2" ] || same "$1" "$2" || fail "$2 exists and differs from $here/$1, so nothing was changed." \
    "If this machine is to become the new node $node, stop vtopd, and move $(dirname "$2") away first"
}

same() { [ -e "$2" ] && [ "$(sha256sum <"$here/$1")" = "$(sha256sum <"$2")" ]; }

# is_sample succeeds if the configuration has no more than the one setting of the package's sample.
is_sample() { ! grep -Eqsv '^[[:space:]]*(#.*)?$|^data-dir = "/var/lib/vtop"$' "$config"; }

# put installs a file in one step, so that an interruption leaves no part of it.
put() {
  install -o root -g "$3" -m "$4" "$here/$1" "$2.new"
  mv "$2.new" "$2"
}

check_machine() {
  [ $# -le 1 ] || fail "got $# arguments, want at most one package: $*"
  [ "$(id -u)" = 0 ] || fail "this needs root: run it with sudo"
  for file in $files vtopd.toml ${store:+store.conf}; do
    [ -f "$here/$file" ] || fail "$here/$file is missing: copy the node's directory again"
  done
  is_sample || keep vtopd.toml "$config"
  for file in $files; do
    keep "$file" "/etc/vtop/$file"
  done
  if ! same vtopd.toml "$config" && [ -e /var/lib/vtop/store/identity ] && [ -z "$keep_data" ]; then
    fail "/var/lib/vtop has the data of a node, so nothing was changed. For a new node, move that data away." \
      "If it is the data of $node in this plan's cluster, add --keep-data as the first argument"
  fi
  if ! same vtopd.toml "$config" && systemctl is-active --quiet vtopd; then
    fail "vtopd runs here with other settings, so nothing was changed. If it is not needed, run: systemctl stop vtopd"
  fi
  if [ -n "$store" ]; then
    keep store.conf "$drop_in"
    [ -d "$store" ] || fail "the store $store is not a directory here: mount it, and run this again"
  fi
}

install_package() {
  [ -f "$1" ] || fail "the package $1 is not a file here: copy it to this machine"
  case $1 in
  *.deb) apt-get install -y "$(realpath -- "$1")" ;;
  *.rpm) dnf install -y "$(realpath -- "$1")" ;;
  *) fail "$1 is not a package: want a .deb or .rpm file" ;;
  esac
}

# open_store gives a new, empty store to the service. It never takes one from another user, such as another node's.
open_store() {
  if ! runuser -u vtop -- test -w "$store" && [ "$(stat -L -c %u "$store")" = 0 ] &&
    [ -z "$(find "$store/" -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; then
    chown vtop:vtop "$store" || true # a file server may refuse root
  fi
  runuser -u vtop -- test -w "$store" || fail "the user vtop (id $(id -u vtop)) cannot write to the store $store," \
    "which belongs to the id $(stat -L -c %u "$store"). Give it to vtop, which needs the same id on all nodes"
  install -d -m 0755 "$(dirname "$drop_in")"
  put store.conf "$drop_in" root 0644
}

keep_data=
if [ "${1-}" = --keep-data ]; then
  keep_data=yes
  shift
fi
check_machine "$@"
[ $# = 0 ] || install_package "$1"
if ! command -v vtopd >/dev/null || ! getent passwd vtop >/dev/null; then
  fail "the package of vtop is not installed: give its deb or rpm as an argument"
fi

install -d -o vtop -g vtop -m 0750 /var/lib/vtop # a new disk belongs to root
install -d -o root -g vtop -m 0750 /etc/vtop
[ -z "$store" ] || open_store
for file in $files; do
  put "$file" "/etc/vtop/$file" vtop 0640
done
# Invalid settings are not installed, so that corrected ones can be.
put vtopd.toml /etc/vtop/unchecked.toml vtop 0640
trap 'rm -f /etc/vtop/unchecked.toml' EXIT
runuser -u vtop -- vtopd --config /etc/vtop/unchecked.toml --check-config
mv /etc/vtop/unchecked.toml "$config"

systemctl daemon-reload
systemctl enable --now vtopd

if [ ! -e "$here/../../plan.toml" ]; then # the plan's own directory stays
  for file in $files vtopd.toml store.conf install.sh; do
    rm -f "$here/$file"
  done
  rmdir "$here" 2>/dev/null || true
fi
echo "node $node is installed and started; its log: journalctl -u vtopd"
