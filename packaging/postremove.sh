#!/bin/sh
# The data directory and the user that owns it are kept, even on a purge.
set -e

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
