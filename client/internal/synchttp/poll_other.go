//go:build !unix

package synchttp

// canPoll is false, so all requests use net/http. A pool could not notice that the server has closed an idle connection.
const canPoll = false

func readWouldWait(uintptr) bool { panic("synchttp: a pool opens no connections on this system") }
