#!/usr/bin/env bash
# Tests the files in bin/release, the compose file and the workflows. Run it as root with "make artifact-test".
#
# No container engine takes part. In private mount, PID and network namespaces, each service of the compose file gets
# the image's files, user and variables, and a network namespace of its own. socat publishes its ports.
set -euo pipefail

step() { echo "artifact-test: $*"; }
fail() { echo "artifact-test: FAIL: $*" >&2; exit 1; }

# expect PATTERN COMMAND... fails unless the command succeeds, and its output matches.
expect() {
  local pattern=$1 got
  shift
  # shellcheck disable=SC2053 # it is a pattern
  if ! got=$("$@") || [[ $got != $pattern ]]; then fail "$* prints '$got', want '$pattern'"; fi
}

eventually() {
  local end=$((SECONDS + 120))
  until "$@" >"$work/last" 2>&1; do
    ((SECONDS < end)) || fail "$* did not succeed: $(cat "$work/last")"
    sleep 0.2
  done
}

# check_programs ARCH RPM_ARCH ELF_NAME MACH_NAME unpacks all files of one architecture.
check_programs() {
  local arch=$1 os program
  for os in linux darwin; do
    mkdir "$work/$os-$arch"
    tar -xzf bin/release/*"_${os}_$arch.tar.gz" -C "$work/$os-$arch" --strip-components 1
  done
  expect "$arch" dpkg-deb --field bin/release/*"_$arch.deb" Architecture
  expect "$2" rpm -qp --qf '%{ARCH}' bin/release/*".$2.rpm"
  dpkg-deb --extract bin/release/*"_$arch.deb" "$work/deb-$arch"
  expect "" find "$work/deb-$arch" "$work/linux-$arch" ! -perm -o=r
  skopeo --override-arch "$arch" copy --quiet "oci-archive:$(echo bin/release/*_oci.tar)" "oci:$work/oci:$arch"
  expect "linux/$arch" skopeo inspect --format '{{.Os}}/{{.Architecture}}' "oci:$work/oci:$arch"
  umoci unpack --image "$work/oci:$arch" "$work/image-$arch"
  for program in vtopd vtopctl; do
    expect "Mach-O 64-bit $4 executable*" file -b "$work/darwin-$arch/$program"
    expect "ELF 64-bit*$3*statically linked*" file -b "$work/linux-$arch/$program"
    cmp "$work/linux-$arch/$program" "$work/deb-$arch/usr/bin/$program"
    cmp "$work/linux-$arch/$program" "$work/image-$arch/rootfs/usr/bin/$program"
    expect "*$(sha256sum <"$work/linux-$arch/$program" | cut -c 1-64)*" rpm -qp --dump bin/release/*".$2.rpm"
  done
  expect "*Amazon Root CA 1*" openssl storeutl -noout -text "$work/image-$arch/rootfs/etc/ssl/certs/ca-certificates.crt"
}

check_archive() (
  cd "$work/linux-$native"
  ./vtopd dev >"$work/dev.log" 2>&1 &
  eventually grep -q ^ready "$work/dev.log"
  echo hello | ./vtopctl topic produce greetings --create
  expect hello timeout 120 kcat -C -b 127.0.0.1:9092 -t greetings -c 1 -q
  kill $!
  wait $!
)

of_service() { jq -r ".services.$1 | $2" "$work/compose.json"; }
of_image() { jq -r ".process | $1" "$work/image-$native/config.json"; }

# inside SERVICE COMMAND... is "docker compose exec".
inside() {
  local name=$1 variables
  shift
  mapfile -t variables < <(of_image '.env[]' && of_service "$name" '.environment | to_entries[] | "\(.key)=\(.value)"')
  ip netns exec "$name" env -i "${variables[@]}" "$(command -v unshare)" --root "$work/$name" --wd "$(of_image .cwd)" \
    --pid --fork --mount-proc --setuid "$(of_image .user.uid)" --setgid "$(of_image .user.gid)" "$@"
}

start_service() {
  local name=$1 address=$2 host published target
  cp -a "$work/image-$native/rootfs" "$work/$name"
  mkdir "$work/$name"/{proc,dev}
  mount --bind "$work/$name/proc" "$work/$name/proc" # unshare needs a mount point
  mount --rbind /dev "$work/$name/dev"
  cp "$work/hosts" "$work/$name/etc"
  ip netns add "$name"
  ip link add "$name" up master services type veth peer eth0 netns "$name"
  ip -n "$name" -batch - <<<"link set lo up"$'\n'"link set eth0 up"$'\n'"address add $address/24 dev eth0"
  while read -r host published target; do
    socat "TCP-LISTEN:$published,bind=$host,reuseaddr,fork" "TCP:$address:$target" &
  done < <(of_service "$name" '.ports[] | "\(.host_ip) \(.published) \(.target)"')
  inside "$name" "$(of_image '.args[0]')" >"$work/$name.log" 2>&1 &
}

check_image() {
  local name address health
  ip link add services up type bridge
  ip address add 192.0.2.254/24 dev services
  jq -r '.services | keys | to_entries[] | "192.0.2.\(.key + 1) \(.value)"' "$work/compose.json" >"$work/hosts"
  while read -r address name; do
    start_service "$name" "$address" </dev/null
  done <"$work/hosts"
  for name in n1 n2 n3; do
    mapfile -t health < <(of_service "$name" '.healthcheck.test[1:][]')
    eventually inside "$name" "${health[@]}"
  done
  inside n1 vtopctl topic create greetings --ranges 3 --replicas 3
  for range in 0 1 2; do # each has another leader
    echo "from the host" | timeout 120 kcat -P -b 127.0.0.1:9092 -t greetings -p "$range"
    expect "from the host" inside n2 vtopctl topic consume "greetings/$range" -o raw
    expect "from the host" "$work/linux-$native/vtopctl" topic consume "greetings/$range" -o raw
  done
  expect "*No problems*" "$work/linux-$native/vtopctl" status
  expect 750 stat -c %a "$work/n1/var/lib/vtop"
  expect "*"$'\n'"safe to upgrade*" inside n3 vtopd upgrade-check
}

in_namespaces() {
  trap '[ $? = 0 ] || tail -n 20 "$work"/*.log' EXIT
  mount -t tmpfs tmpfs /run
  ip link set lo up
  step "a record through a cluster from the archive"
  check_archive
  step "records through the cluster of the compose file, from the image's files"
  check_image
}

cd "$(dirname "$0")/.."
umask 022
for program in skopeo umoci rpm file openssl jq kcat socat ip micromamba; do
  command -v "$program" >/dev/null || fail "$program not found: see \"Which tests to run\" in CONTRIBUTING.md"
done
tools=${VTOP_TEST_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/vtop-tests}/release-linters
micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge \
  actionlint=1.7.12 docker-compose=5.5.1 shellcheck=0.11.0 kubernetes-helm=4.2.0
native=$("${GO:-go}" env GOHOSTARCH)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

step "the workflows, the scripts and the compose file"
"$tools/bin/actionlint" -shellcheck "$tools/bin/shellcheck"
"$tools/bin/shellcheck" packaging/{static,build,release,test-release}.sh cmd/vtopctl/internal/plan/install.sh
"$tools/bin/docker-compose" --file packaging/compose.yaml config --format json >"$work/compose.json"

step "the checksums, and the programs in each file"
(cd bin/release && sha256sum --check --quiet SHA256SUMS && expect 10 wc -l <SHA256SUMS)
check_programs amd64 x86_64 x86-64 x86_64
check_programs arm64 aarch64 aarch64 arm64
version=$(skopeo inspect --format '{{index .Labels "org.opencontainers.image.version"}}' "oci:$work/oci:amd64")
expect "*/vtop:$version\"*" "$tools/bin/helm" template vtop "bin/release/vtop-$version.tgz"

unshare --mount --pid --net --fork --mount-proc --kill-child \
  bash -euo pipefail -c "$(declare -p work native; declare -f); in_namespaces"
step "ok"
