#!/bin/sh
# Stops the service when the package is removed (deb passes "remove", rpm passes 0), but not when it is upgraded.
set -e

case "$1" in
remove | 0)
  if [ -d /run/systemd/system ]; then
    systemctl disable --now vtopd.service
  fi
  ;;
esac
