package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

const (
	leaseTTL = 30 * time.Second
	// unsettledWrite applies a write, and leaves its outcome unknown to all of the client's retries.
	unsettledWrite = "lost unknown unknown unknown"
)

func mustLock(t *testing.T, c *client.Client) *client.Lease {
	t.Helper()
	lease, err := c.Lock(t.Context(), registerKey, leaseTTL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = lease.Unlock(context.Background()) }) // The tests check Unlock themselves.
	return lease
}

func TestLockExcludesOthersUntilUnlock(t *testing.T) {
	withRegister(t, func(t *testing.T, n *registerNode, c *client.Client) {
		first := mustLock(t, c)
		if _, err := c.TryLock(t.Context(), registerKey, leaseTTL); !errors.Is(err, client.ErrLocked) {
			t.Errorf("TryLock: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*leaseTTL)
		defer cancel()
		if _, err := c.Lock(ctx, registerKey, leaseTTL); !errors.Is(err, client.ErrLocked) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Lock with a deadline: %v", err)
		}
		unlocked := make(chan error, 1)
		time.AfterFunc(time.Second, func() { unlocked <- first.Unlock(t.Context()) })
		start := time.Now()
		second := mustLock(t, c)
		if err := <-unlocked; err != nil || first.Err() != client.ErrUnlocked || time.Since(start) > 3*time.Second {
			t.Errorf("Unlock: %v, %v after %v", err, first.Err(), time.Since(start))
		}
		if first.Token() != 101 || second.Token() <= 102 {
			t.Errorf("the tokens are %d and %d", first.Token(), second.Token())
		}
	})
}

func TestLockSettlesUnknownOutcomes(t *testing.T) {
	withRegister(t, func(t *testing.T, n *registerNode, c *client.Client) {
		n.inject(unsettledWrite)
		lease := mustLock(t, c)
		n.inject(unsettledWrite)
		time.Sleep(2 * leaseTTL)
		if lease.Err() != nil || lease.Token() != 101 {
			t.Errorf("the lease has the error %v and the token %d", lease.Err(), lease.Token())
		}
		n.do(func() { n.version++ }) // a renewal whose response Unlock does not wait for
		err := lease.Unlock(t.Context())
		if value, _ := n.state(); err != nil || value != "" {
			t.Errorf("Unlock: %v, leaving %q", err, value)
		}
	})
}

// The server counts the lease from the attempt that it applied, so the client must not count from a retry.
func TestLeaseEndsBeforeItExpires(t *testing.T) {
	for _, faults := range []string{"", "lost unknown unknown", unsettledWrite} {
		withRegister(t, func(t *testing.T, n *registerNode, c *client.Client) {
			n.inject(faults)
			lease := mustLock(t, c)
			n.do(func() { n.hang = true })
			<-lease.Done()
			n.do(func() {
				if left := time.Until(n.expires); left != leaseTTL/10 {
					t.Errorf("%q: the lease ended %v before its expiry", faults, left)
				}
			})
			if err := lease.Unlock(t.Context()); !errors.Is(err, client.ErrLeaseLost) {
				t.Errorf("%q: Unlock: %v", faults, err)
			}
		})
	}
}

func TestLeaseEndsSoonAfterASuspend(t *testing.T) {
	withRegister(t, func(t *testing.T, _ *registerNode, c *client.Client) {
		lease := mustLock(t, c)
		done := lease.Done()
		time.Sleep(2500 * time.Millisecond)

		lease.Suspend(leaseTTL)
		resumed := time.Now()
		select {
		case <-done:
		case <-time.After(leaseTTL):
		}
		if took := time.Since(resumed); took > time.Second {
			t.Errorf("the holder has continued for %v after the suspend", took)
		}
	})
}

func TestLeaseLeavesAnotherHolderAlone(t *testing.T) {
	for _, faults := range []string{"", "unknown unknown unknown unknown"} {
		withRegister(t, func(t *testing.T, n *registerNode, c *client.Client) {
			lease, start := mustLock(t, c), time.Now()
			n.inject(faults)
			n.do(func() { n.value, n.version = "another holder", 200 })
			<-lease.Done()
			err := lease.Unlock(t.Context())
			if value, _ := n.state(); !errors.Is(err, client.ErrLeaseLost) || value != "another holder" || time.Since(start) > leaseTTL/2 {
				t.Errorf("%q: after %v, Unlock returned %v and left %q", faults, time.Since(start), err, value)
			}
		})
	}
}

func TestLeaseIsValidWhenLockReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &registerNode{value: "another holder", version: 100, expires: time.Now().Add(time.Second), applied: map[string]uint64{}}
		c := pipeClient(t, func(w http.ResponseWriter, r *http.Request) {
			if _, version := n.state(); version == 100 {
				n.ServeHTTP(w, r)
				return
			}
			// The node hangs after the acquisition. It notices the end of a request only if it has read the body.
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		})
		lease, err := c.Lock(t.Context(), registerKey, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if err := lease.Err(); err != nil {
			t.Errorf("Lock has returned a lease that has ended: %v", err)
		}
		if lease.Unlock(t.Context()) == nil {
			t.Error("Unlock has succeeded without a node")
		}
	})
}
