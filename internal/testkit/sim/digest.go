package sim

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"os"
	"sync"
	"testing"
	"time"
)

// digestingTest is the test of one history. It hashes the messages of all the history's clusters,
// so that two runs can be compared.
type digestingTest struct {
	testing.TB
	printsMessages bool

	mu   sync.Mutex
	hash hash.Hash
}

func newDigestingTest(t testing.TB) *digestingTest {
	return &digestingTest{TB: t, printsMessages: os.Getenv("CARTWHEEL_SIM_TRACE") != "", hash: sha256.New()}
}

// messageObserver returns the observer for a cluster's network, or nil if t runs no whole history.
func messageObserver(t testing.TB) func(from, to string, data []byte) {
	if d, isHistory := t.(*digestingTest); isHistory {
		return d.addMessage
	}
	return nil
}

// addMessage hashes the time, the hosts and the bytes of a message.
func (d *digestingTest) addMessage(from, to string, data []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()

	now := time.Now()
	fmt.Fprintln(d.hash, now.UnixNano(), from, to, len(data))
	d.hash.Write(data)

	if d.printsMessages {
		fmt.Printf("message %s %s > %s %q\n", now.Format("15:04:05.000000000"), from, to, data)
	}
}

// finish hashes the results of the history, and returns the digest.
func (d *digestingTest) finish(out Outcome) string {
	d.mu.Lock()
	defer d.mu.Unlock()

	fmt.Fprintln(d.hash, d.Failed())
	if err := json.NewEncoder(d.hash).Encode(out); err != nil {
		d.Errorf("hash the outcome: %v", err)
	}
	return fmt.Sprintf("%.8x", d.hash.Sum(nil))
}
