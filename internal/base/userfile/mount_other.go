//go:build !linux

package userfile

func inspectMount(string) mountState { return notMounted }
