#!/usr/bin/env bash
# Tests the packages in bin/package: lint, install, run, upgrade, remove. Run it as root with "make package-test".
#
# The packages are installed into an in-memory overlay of the root file system, in private mount, PID and network
# namespaces. The kernel removes all of it when the script exits. systemd does not run there: the test verifies the
# unit, and runs the unit's command as the unit's user.
set -euo pipefail

unit=/usr/lib/systemd/system/vtopd.service
modules=test/internal/release/modules # the libraries that each release is built with
step() { echo "package-test: $*"; }
fail() { echo "package-test: FAIL: $*" >&2; exit 1; }
setting() { sed -n "s/^$1=//p" "$unit"; }

# start_node [init] starts the service. With "init", it also creates the cluster.
start_node() {
  # shellcheck disable=SC2046 # ExecStart is a command with arguments
  setpriv --reuid "$(setting User)" --regid "$(setting Group)" --clear-groups --no-new-privs --bounding-set -all \
    $(setting ExecStart) >>/tmp/vtopd.log 2>&1 &
  node=$!
  [ $# = 0 ] || timeout 120 vtopctl cluster init || fail "vtopctl cluster init did not create the cluster"
  timeout 120 sh -c 'until vtopctl status >/dev/null 2>&1; do sleep 0.2; done' || fail "vtopd did not become ready"
}

stop_node() {
  kill "$node"
  wait "$node" || fail "vtopd exited with code $? on SIGTERM"
}

check_record() {
  [ "$(timeout 120 kcat -C -b 127.0.0.1:9092 -t orders -o beginning -c 1 -q)" = first ] || fail "the record is missing"
}

data_checksums() { find /var/lib/vtop -type f -exec cksum {} + | sort; }

# check_removal runs a command that must remove the programs and leave the data unchanged.
check_removal() {
  local before
  before=$(data_checksums)
  "$@"
  [[ ! -e /usr/bin/vtopd && ! -e $unit ]] || fail "$* left files of the package"
  [[ -n $before && $(data_checksums) = "$before" ]] || fail "$* changed the data"
}

# check_upgrade runs the package of a release, and upgrades it in place while it runs. The other arguments install one.
check_upgrade() {
  local old=$1 format=${1##*.} settings
  shift
  "$@" "$old"
  echo 'node-id = "packaged"' >>/etc/vtop/vtopd.toml
  settings=$(cksum </etc/vtop/vtopd.toml)
  if [[ $(vtopd --help) = *--throwaway* ]]; then start_node init; else start_node; fi
  vtopctl topic create orders
  echo first | timeout 120 kcat -P -b 127.0.0.1:9092 -t orders
  "$@" "/tmp/vtop.$format" 2>&1 </dev/null | tee /tmp/upgrade.log
  ! grep -qi downgrad /tmp/upgrade.log || fail "the version of the $format is not above that of the release"
  [ "$(cksum </etc/vtop/vtopd.toml)" = "$settings" ] || fail "the upgrade changed the settings"
  vtopd upgrade-check --config /etc/vtop/vtopd.toml || fail "upgrade-check failed next to the running release"
  stop_node
  start_node
  check_record
  vtopctl upgrade finalize
  stop_node
}

in_overlay() {
  trap '[ $? = 0 ] || tail -n 30 /tmp/vtopd.log' EXIT
  for release in "${!release_packages[@]}"; do
    step "upgrade the deb and the rpm of release $release: the settings and the record stay"
    check_upgrade "/tmp/$release.deb" dpkg --no-triggers --force-confold -i
    dpkg --no-triggers --purge vtop
    rm -rf /etc/vtop /var/lib/vtop
    check_upgrade "/tmp/$release.rpm" rpm --upgrade --nodeps --force-debian
    rpm --erase --force-debian vtop
    rm -rf /etc/vtop /var/lib/vtop
  done

  step "install the deb"
  dpkg --no-triggers -i /tmp/vtop.deb
  [ "$(stat -c %U:%G:%a /etc/vtop /var/lib/vtop | xargs)" = "root:vtop:750 vtop:vtop:750" ] || fail "wrong permissions"

  step "verify the unit"
  problems=$(systemd-analyze verify "$unit" 2>&1) || fail "$problems"
  [[ $problems != *vtopd* ]] || fail "$problems" # an unknown directive is only a warning
  systemd-analyze security --offline=true --threshold=20 "$unit" | tail -n 1

  step "start vtopd, write a record and read it"
  echo 'node-id = "packaged"' >>/etc/vtop/vtopd.toml
  vtopd --config /etc/vtop/vtopd.toml --check-config
  start_node init
  version=$(vtopd --version)
  [[ $(vtopctl status) = *"${version#vtopd }"* ]] || fail "vtopctl status does not show $version"
  vtopctl topic create orders
  echo first | timeout 120 kcat -P -b 127.0.0.1:9092 -t orders
  check_record
  stop_node

  step "reinstall: the settings stay; purge: the data stays"
  dpkg --no-triggers -i /tmp/vtop.deb
  grep -q packaged /etc/vtop/vtopd.toml || fail "the settings were overwritten"
  check_removal dpkg --no-triggers --purge vtop

  step "install the rpm, read the same record, remove the rpm"
  rpm --install --nodeps --force-debian /tmp/vtop.rpm
  echo 'node-id = "packaged"' >>/etc/vtop/vtopd.toml
  start_node
  check_record
  stop_node
  check_removal rpm --erase --force-debian vtop
}

in_namespaces() {
  local dir=$1 root=$1/root
  mount -t tmpfs tmpfs "$dir"
  mkdir "$dir/upper" "$dir/work" "$root"
  mount -t overlay overlay -o "lowerdir=/,upperdir=$dir/upper,workdir=$dir/work" "$root"
  mount -t proc proc "$root/proc"
  mount -t tmpfs tmpfs "$root/run"
  mount -t tmpfs tmpfs "$root/tmp"
  mount --rbind /dev "$root/dev"
  ip link set lo up
  cp bin/package/*.deb "$root/tmp/vtop.deb"
  cp bin/package/*.rpm "$root/tmp/vtop.rpm"
  for release in "${!release_packages[@]}"; do
    cp "${release_packages[$release]}"/*.deb "$root/tmp/$release.deb"
    cp "${release_packages[$release]}"/*.rpm "$root/tmp/$release.rpm"
  done
  exec env -i HOME=/tmp PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    chroot "$root" bash -euo pipefail -c "$(declare -p unit release_packages; declare -f); in_overlay"
}

# build_release builds the packages of a commit into a directory, unless it exists.
build_release() {
  local commit=$1 dir=$2 source
  [ ! -d "$dir" ] || return 0
  source=$(mktemp -d)
  git clone -q --no-checkout . "$source"
  git -C "$source" checkout -q --detach "$commit"
  cp "$modules/$commit.mod" "$source/go.mod"
  cp "$modules/$commit.sum" "$source/go.sum"
  make -s -C "$source" package
  mkdir -p "$(dirname "$dir")"
  mv "$source/bin/package" "$dir"
  rm -rf "$source"
}

cd "$(dirname "$0")/.."
for program in lintian rpm systemd-analyze kcat ip; do
  command -v "$program" >/dev/null || fail "$program not found: apt-get install lintian rpm systemd kcat iproute2"
done
for path in /usr/bin/vtopd /etc/vtop /var/lib/vtop; do
  [ ! -e "$path" ] || fail "$path exists: run this test on a machine where vtop is not installed"
done

step "the packages have the number of the release"
number=$(bin/static/vtopd --version | sed 's/.* v\([0-9]*\.[0-9]*\).*/\1/')
for version in "$(dpkg-deb --field bin/package/*.deb Version)" "$(rpm -qp --qf '%{VERSION}' bin/package/*.rpm)"; do
  [[ $number != 0.0 && $version = "$number".* ]] || fail "a package has the version $version, and vtopd the number $number"
done

step "lintian"
lintian --allow-root --fail-on error,warning bin/package/*.deb

if ! reason=$(unshare --mount --pid --net --fork true 2>&1); then
  step "SKIPPED the installation, which needs root and namespaces: $reason"
  exit 0
fi

step "the binaries run in an empty root, as in the container image"
chroot bin/static /vtopd --version
chroot bin/static /vtopctl version

cache=${VTOP_TEST_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/vtop-tests}
releases=$(sed -n 's/.*, Commit: "\([0-9a-f]*\)", Format: 2.*/\1/p' test/internal/release/release.go)
[ -n "$releases" ] || fail "found no release of format 2 in test/internal/release/release.go"
declare -A release_packages=()
for release in $releases; do
  if git cat-file -e "$release^{commit}" 2>/dev/null; then
    step "build the packages of release $release"
    release_packages[$release]=$cache/release-$release-$(cat "$modules/$release".* | sha256sum | cut -c 1-12)-packages
    build_release "$release" "${release_packages[$release]}"
  else
    step "SKIPPED the upgrade: release $release is not in the Git history here"
  fi
done

scratch=$(mktemp -d)
trap 'rmdir "$scratch"' EXIT
unshare --mount --pid --net --fork --kill-child \
  bash -euo pipefail -c "$(declare -p unit release_packages; declare -f); in_namespaces \"\$0\"" "$scratch"
step "ok"
