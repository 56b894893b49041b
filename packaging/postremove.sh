#!/bin/sh
# Data, certificates and their user stay, also after a purge: this node may have the last copy.
set -e

[ ! -d /run/systemd/system ] || systemctl daemon-reload
case $1 in
remove | 0) echo 'cartwheel: the data in /var/lib/cartwheel is kept' ;;
esac
