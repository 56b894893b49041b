#!/usr/bin/env bash
# machine.sh ROOT WORK: boots systemd in a private root file system. It runs WORK/script there, writes the output to
# WORK/output, and then creates WORK/done. This script must be the first process of new namespaces. The private root is an
# in-memory overlay on the host's directories, so changes to it do not persist. Exit code 77 means that the mounts failed.
set -euo pipefail
root=$1 work=$2
(($$ == 1))

mount -t tmpfs -o mode=755 root "$root" || exit 77
cd "$root"
mkdir -p proc sys dev/shm dev/pts run tmp root home work .old
for dir in usr etc var bin sbin lib lib64; do
	if [[ -L /$dir ]]; then
		cp -P "/$dir" .
	elif [[ -d /$dir ]]; then
		mkdir -p "$dir" ".upper/$dir" ".work/$dir"
		mount -t overlay -o "lowerdir=/$dir,upperdir=.upper/$dir,workdir=.work/$dir" overlay "$dir" || exit 77
	fi
done
mount --bind "$work" work
mount --bind dev dev # Otherwise systemd would mount the host's devices there.
cp -a /dev/{null,zero,full,random,urandom,tty} dev
ln -s pts/ptmx dev/ptmx
# Mount /proc/sys and /sys read-only, because systemd would otherwise change the host's kernel settings.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 -o "$(findmnt -fnt cgroup2 -o FS-OPTIONS)" cgroup2 sys/fs/cgroup || exit 77
pivot_root . .old
cd /
umount -l /.old

# Remove the host's services so that they do not start, and hide any Cartwheel that is installed on the host.
cp /lib/systemd/system/systemd-journald.socket /tmp
rm -rf /{etc,lib,usr/lib,usr/local/lib}/systemd/system{,-generators} /{etc,var/lib,usr/bin,usr/local/bin}/cartwheel /var/log/journal
mkdir -p /{etc,usr/lib}/systemd/system
cd /etc/systemd/system
mv /tmp/systemd-journald.socket .
echo '[Unit]' | tee {sysinit,basic,multi-user}.target >/dev/null
printf '[Service]\nExecStart=/lib/systemd/systemd-journald\nStandardOutput=null\n' >systemd-journald.service
cat >script.service <<'UNIT'
[Unit]
Wants=systemd-journald.socket
After=systemd-journald.socket
[Service]
WorkingDirectory=/work
ExecStart=/bin/bash -e script
ExecStopPost=/bin/sh -c 'journalctl -n 100 >journal; touch done'
StandardOutput=append:/work/output
UNIT

ip link set lo up
for host in 1 2 3; do ip address add "10.0.0.$host/32" dev lo; done
mount --make-rshared /
exec setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio,-audit_control \
	env -i container=test /lib/systemd/systemd --system --unit=script.service
