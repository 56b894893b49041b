#!/usr/bin/env bash
# machine.sh ROOT WORK: boots systemd in a root of its own, where it runs WORK/script into WORK/output and then makes
# WORK/done. It must be the first process of new namespaces. The root shows this machine's programs, and what is written
# to it stays in memory. Exit code 77: this machine cannot do that.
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
mount --bind dev dev # or systemd would mount the real devices there
cp -a /dev/{null,zero,full,random,urandom,tty} dev
ln -s pts/ptmx dev/ptmx
# systemd tunes the kernel where it can write.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 -o "$(findmnt -fnt cgroup2 -o FS-OPTIONS)" cgroup2 sys/fs/cgroup || exit 77
pivot_root . .old
cd /
umount -l /.old

# None of the machine's services starts, and a node that is installed there is out of sight.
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
