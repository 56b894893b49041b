#!/bin/sh
# Starts and restarts nothing: unattended upgrades would take all nodes of a cluster away at once.
set -e

if command -v systemd-sysusers >/dev/null; then
	systemd-sysusers /usr/lib/sysusers.d/cartwheel.conf
elif ! getent passwd cartwheel >/dev/null; then
	useradd --system --user-group --no-create-home --home-dir /var/lib/cartwheel --shell /usr/sbin/nologin cartwheel
fi
[ -e /var/lib/cartwheel ] || install -d -m 700 -o cartwheel -g cartwheel /var/lib/cartwheel

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
if systemctl is-active --quiet cartwheel; then
	echo 'cartwheel: the node runs the old program until "systemctl restart cartwheel"; restart one node at a time'
else
	echo 'cartwheel: fill in /etc/cartwheel/cartwheel.yaml, then "systemctl enable --now cartwheel"'
fi
