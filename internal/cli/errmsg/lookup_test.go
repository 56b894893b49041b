package errmsg

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"cartwheel/client"
)

func TestAFailedLookupIsNotBlamedOnTheNode(t *testing.T) {
	lookup := &net.DNSError{Err: "timeout", Name: "db.test"}
	for _, err := range []error{lookup, fmt.Errorf("%w: %w: %w", client.ErrUnreachable, client.ErrSilent, lookup)} {
		if m := describe(err); !strings.Contains(m.Problem, "db.test") || !strings.Contains(m.Advice, "DNS") {
			t.Errorf("%v: got %+v", err, m)
		}
	}
}
