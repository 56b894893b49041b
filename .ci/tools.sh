# The cache of installed packages that .ci/clients and .ci/frameworks share.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/cartwheel-client-tools

conda_install() {
	micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$@"
}

npm_install() {
	npm install --engine-strict --ignore-scripts --no-audit --no-fund --fetch-retries=1 --fetch-timeout=60000 --prefix "$@"
}

# install_tools INSTALLER PACKAGE...: installs the packages unless they are cached, and sets $tools to their directory. If the
# installer fails, the function fails and sets $reason.
install_tools() {
	local installer=$1 output
	shift
	tools=$cache/$(cksum <<<"$*" | cut -d ' ' -f 1)
	[[ ! -f $tools/installed ]] || return 0
	echo "installing $* into $tools"
	rm -rf "$tools"
	if ! output=$("$installer" "$tools" "$@" 2>&1); then
		reason=$'the installation failed:\n'$(tail -n 8 <<<"$output")
		return 1
	fi
	touch "$tools/installed"
}
