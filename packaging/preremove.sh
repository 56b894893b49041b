#!/bin/sh
# This script also runs during upgrades. For a removal, dpkg passes "remove" and rpm passes 0.
set -e

case $1 in
remove | 0) [ ! -d /run/systemd/system ] || systemctl disable --now cartwheel ;;
esac
