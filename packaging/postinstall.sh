#!/bin/sh
# Runs after an installation or upgrade, for both deb and rpm. It never starts or restarts vtopd: a new node has
# no settings yet, and nodes must be restarted one at a time.
set -e

getent group vtop >/dev/null || groupadd --system vtop
getent passwd vtop >/dev/null ||
  useradd --system --gid vtop --home-dir /var/lib/vtop --no-create-home --shell /usr/sbin/nologin vtop

# The data directory is not part of the package, so removing the package never deletes it.
[ -d /var/lib/vtop ] || install -d -o vtop -g vtop -m 0750 /var/lib/vtop
# The configuration contains keys.
install -d -o root -g vtop -m 0750 /etc/vtop
# vtopd refuses to start if all users can read a file with the gossip key.
if [ -f /etc/vtop/vtopd.toml ] && [ -n "$(find -L /etc/vtop/vtopd.toml -perm /007)" ]; then
  chgrp vtop /etc/vtop/vtopd.toml
  chmod g+r,o-rwx /etc/vtop/vtopd.toml
fi

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
