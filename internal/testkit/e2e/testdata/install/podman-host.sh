# podman-host.sh COMMAND...: runs the command with a private Podman, whose files are in $STATE. The caller provides new network,
# mount, PID and cgroup namespaces, so no container, mount or firewall rule outlives the command, and no packet leaves the machine.
set -eu

# Mounted again, each cgroup hierarchy starts at the test's own cgroup.
hierarchies=$(findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS)
while read -r target type options; do
	umount -l "$target"
	mount -t "$type" -o "$options" cgroup "$target"
done <<<"$hierarchies"

for dir in /run /dev/shm /var/lib /var/cache; do
	mount -t tmpfs tmpfs "$dir"
done

# Podman replaces a resolver in 127.0.0.0/8 with public resolvers. This resolver responds to every query with NXDOMAIN.
resolver=192.0.2.53
ip link set lo up
ip address add "$resolver/32" dev lo
echo "nameserver $resolver" >"$STATE/resolv.conf"
if [[ -e /etc/resolv.conf ]]; then
	mount --bind "$STATE/resolv.conf" /etc/resolv.conf
else # The file is a link into /run.
	install -D -m 644 "$STATE/resolv.conf" "$(readlink -m /etc/resolv.conf)"
fi
python3 - "$resolver" <<'PYTHON' &
import socket
import sys

server: socket.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind((sys.argv[1], 53))
while True:
    query, client = server.recvfrom(4096)
    server.sendto(query[:2] + b"\x81\x83" + query[4:], client)
PYTHON

unset CONTAINER_HOST CONTAINER_CONNECTION ENGINE IMAGE
export CONTAINERS_CONF=$STATE/containers.conf CONTAINERS_STORAGE_CONF=$STATE/storage.conf
cat >"$CONTAINERS_STORAGE_CONF" <<CONF
[storage]
driver = "overlay"
graphroot = "$STATE/storage"
runroot = "/run/containers/storage"
CONF
# Podman's default limits can exceed those of the machine, and crun rejects a mix of cgroup v1 and v2.
cat >"$CONTAINERS_CONF" <<CONF
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
http_proxy = false
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
pull_policy = "never"
[network]
network_backend = "netavark"
network_config_dir = "$STATE/networks"
CONF

"$@"
