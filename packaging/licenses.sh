#!/usr/bin/env bash
# licenses.sh FILE: writes the licence texts of Go and of every module that is linked into the binary to FILE. Run it in the
# repository's root. It fails if a module has no licence file.
set -euo pipefail
export LC_ALL=C
shopt -s nullglob nocaseglob

heading() { printf '\n======== %s ========\n\n' "$1"; }

# Prints a line for each directory of a module that contains a linked package, directly or below it: the directory's import
# path, the module, its version, and the directory. Some packages have a licence of their own.
directories() {
	local format='{{if and .Module (not .Module.Main)}}{{.ImportPath}} {{.Module.Path}} {{.Module.Version}} {{.Dir}}{{end}}'
	go list -deps -tags nethttpomithttp2 -f "$format" ./cmd/cartwheel | while read -r package module version dir; do
		while echo "$package $module $version $dir" && [[ $package != "$module" ]]; do
			package=${package%/*} dir=${dir%/*}
		done
	done | sort -u
}

licenses() {
	cat <<-'TEXT'
		The cartwheel binary contains the following software. The source of each module is available from the Go module proxy:
		run "go mod download MODULE@VERSION". Badger is modified by the patches in internal/devtools/badgerpatch of Cartwheel's source.
	TEXT
	heading "Go $(go env GOVERSION)"
	# Some distributions move this file out of GOROOT.
	cat "$(go env GOROOT)/LICENSE" 2>/dev/null || echo 'Go has the same licence as golang.org/x/sys, below.'
	heading 'The Go fonts'
	echo 'Copyright (c) 2016 Bigelow & Holmes Inc. All rights reserved. The fonts have the same licence as golang.org/x/image, below.'
	directories | while read -r package module version dir; do
		found=
		for file in "$dir"/{LICEN[CS]E,COPYING,NOTICE,PATENTS}*; do
			[[ -f $file && $file != *.go ]] || continue
			heading "$module $version: ${package#"$module"}/${file##*/}"
			cat "$file"
			found=yes
		done
		if [[ -z $found && $package == "$module" ]]; then
			echo "licenses.sh: the module $module has no licence file in $dir; check whether it may be distributed" >&2
			exit 1
		fi
	done
}

text=$(mktemp)
trap 'rm -f "$text"' EXIT
licenses >"$text"
install -m 644 "$text" "$1"
