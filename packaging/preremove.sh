#!/bin/sh
# Upgrades run this too. For a removal dpkg says "remove", and rpm that 0 versions stay.
set -e

case $1 in
remove | 0) [ ! -d /run/systemd/system ] || systemctl disable --now cartwheel ;;
esac
