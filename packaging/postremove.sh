#!/bin/sh
# Keep the data, the certificates and the user even after a purge, because this node may hold the last replica of some data.
set -e

[ ! -d /run/systemd/system ] || systemctl daemon-reload
case $1 in
remove | 0) echo 'cartwheel: the package was removed, but the data in /var/lib/cartwheel was not deleted.' ;;
esac
