package hostaddr

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"
)

// attemptDelay is how long a connection attempt runs alone before the next address is tried as well.
const attemptDelay = 250 * time.Millisecond

// DialFunc has the signature of net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Dial connects to the first address of addr that accepts the connection. A net.Dialer gives each address of a name at least
// 2 seconds, so with a short timeout it never gets past an address that drops packets. Dial overlaps the attempts instead, and
// starts all of them in the first half of the time that ctx allows. If all attempts fail, Dial returns the first error.
func (l Lookup) Dial(ctx context.Context, network, addr string, dial DialFunc) (net.Conn, error) {
	if !IsName(addr) {
		return dial(ctx, network, addr)
	}
	addrs, err := l.Expand(ctx, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	delay := attemptDelay
	if deadline, ok := ctx.Deadline(); ok {
		delay = min(delay, time.Until(deadline)/time.Duration(2*len(addrs)))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		attempts sync.WaitGroup
		mu       sync.Mutex // guards winner and err
		winner   net.Conn
	)
	for _, a := range addrs {
		done := make(chan struct{})
		attempts.Go(func() {
			defer close(done)
			conn, dialErr := dial(ctx, network, a)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case dialErr != nil:
				err = cmp.Or(err, dialErr)
			case winner != nil:
				conn.Close()
			default:
				winner = conn
				cancel()
			}
		})
		select {
		case <-done:
		case <-time.After(delay):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
	}
	attempts.Wait()
	if winner != nil {
		return winner, nil
	}
	return nil, err
}
