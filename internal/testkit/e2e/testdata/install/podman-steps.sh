# The functions that TestContainers defines before it runs the manual's commands in a copy of the source tree.

# "make" packs the binary under test instead of compiling another, and finds a Docker client without an engine.
mkdir "$STATE/bin"
echo 'echo -trimpath' >.ci/goflags
echo 'cp "$BINARY" "$2"' >"$STATE/bin/copy-binary"
echo 'exit 1' >"$STATE/bin/docker"
chmod +x "$STATE"/bin/*
PATH=$STATE/bin:$PATH
rm bin/cartwheel
make() { MAKEFLAGS= command make GOBUILD=copy-binary LIST_LICENSES=touch CHECK_GO=true "$@"; }

sudo() { "$@"; }
docker() {
	if [[ $1 == compose ]]; then
		podman-compose "${@:2}"
	else
		podman "$@"
	fi
}

show_logs() {
	podman ps -a
	for id in $(podman ps -aq); do podman logs --names --tail 20 "$id"; done
}
trap '(($? == 0)) || show_logs' EXIT

# await COMMAND...: repeats the command until it succeeds, and prints its last output. The limit only detects a hang.
await() {
	local deadline=$((SECONDS + 120)) output
	until output=$("$@" 2>&1); do
		((SECONDS < deadline)) || { echo "timed out waiting for $*: $output"; return 1; }
		sleep 0.5
	done
	echo "$output"
}

# prints TEXT COMMAND...: succeeds if the command prints the text, whatever its exit code.
prints() { "${@:2}" 2>&1 | grep -F -- "$1"; }

container_of() { podman ps -aq --filter "label=com.docker.compose.service=$1"; }
inspect() { podman inspect --format "$2" "$(container_of "$1")"; }
address_of() { inspect "$1" '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}'; }
await_healthy() { for service; do await podman healthcheck run "$(container_of "$service")"; done; }

# request PORT QUERY [OPTION...]: sends a request for one key to a node of the Compose cluster.
request() {
	curl -sS --fail-with-body --max-time 60 --cacert "$CARTWHEEL_CA" --oauth2-bearer "$(<"$CARTWHEEL_TOKEN_FILE")" \
		"https://127.0.0.1:$1/v1/buckets/carts/keys/anna?$2" "${@:3}"
}

serves_current_certificate() {
	[[ $(python3 -c 'import ssl; print(ssl.get_server_certificate(("127.0.0.1", 8098)))') == "$(<secrets/a/node.crt)" ]]
}
