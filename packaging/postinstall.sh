#!/bin/sh
# This script never starts or restarts the node, because unattended upgrades could otherwise stop all nodes at once.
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
	echo 'cartwheel: the node is still running the old binary. Run "systemctl restart cartwheel" on one node at a time.'
else
	echo 'cartwheel: to start the node, fill in /etc/cartwheel/cartwheel.yaml and run "systemctl enable --now cartwheel".'
fi
