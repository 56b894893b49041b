package actors

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// ticketFile is a data directory with only the ticket.
type ticketFile struct {
	data    []byte
	saveErr error
}

func (f *ticketFile) Load(string) ([]byte, error) {
	if f.data == nil {
		return nil, fs.ErrNotExist
	}
	return f.data, nil
}

func (f *ticketFile) Save(_ string, data []byte) error {
	if f.saveErr == nil {
		f.data = data
	}
	return f.saveErr
}

// fixture is the service of member a. Member b shares its zone, c is in another zone, and d is down.
type fixture struct {
	*Service
	pause   time.Duration
	called  []string
	respond func(ctx context.Context, member string) ([]byte, error)
}

func newFixture(t *testing.T, file *ticketFile) *fixture {
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 2, N: 2, Tokens: 16}
	for i, name := range []string{"a", "b", "c", "d"} {
		zone := []string{"near", "far"}[i/2]
		doc.Members = append(doc.Members, ring.Member{UUID: name, Name: name, Zone: zone, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}

	f := &fixture{respond: func(context.Context, string) ([]byte, error) { return []byte("true"), nil }}
	var mu sync.Mutex
	call := func(ctx context.Context, member string, _ cluster.Kind, _ []byte) ([]byte, error) {
		mu.Lock()
		f.called = append(f.called, member)
		mu.Unlock()
		return f.respond(ctx, member)
	}
	f.Service = Open(Config{
		Files: file, Call: call, CallAddr: call, Logger: slog.New(slog.DiscardHandler),
		View:         func() *cluster.View { return &cluster.View{Ring: r, Alive: []bool{true, true, true, false}} },
		AddressOf:    func(member string) (string, error) { return member + ":1", nil },
		LongestPause: func() time.Duration { return f.pause },
	})
	return f
}

func (f *fixture) issue(t *testing.T, member string) string {
	t.Helper()
	token, err := f.serveIssue(t.Context(), member, rpc.None{})
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (f *fixture) wantRedeemed(t *testing.T, member, token string, want bool) {
	t.Helper()
	if got, err := f.serveRedeem(t.Context(), member, token); got != want || err != nil {
		t.Errorf("the token of %s was redeemed: %t (%v), want %t", member, got, err, want)
	}
}

func TestKeeperRedeemsTheLatestTokenOnce(t *testing.T) {
	f := newFixture(t, &ticketFile{})
	ofFormerMember := f.issue(t, "removed")
	replaced := f.issue(t, "b")
	latest := f.issue(t, "b")
	f.issue(t, "c")

	f.wantRedeemed(t, "removed", ofFormerMember, false)
	f.wantRedeemed(t, "b", replaced, false)
	f.wantRedeemed(t, "c", latest, false)
	f.wantRedeemed(t, "b", latest, true)
	f.wantRedeemed(t, "b", latest, false)
	f.wantRedeemed(t, "b", "", false)
}

func TestKeeperMustReachTheStoppingProcess(t *testing.T) {
	for want, callErr := range map[error]error{context.DeadlineExceeded: context.DeadlineExceeded, errNotStopping: nil} {
		f := newFixture(t, &ticketFile{})
		f.respond = func(context.Context, string) ([]byte, error) { return []byte("false"), callErr }

		if token, err := f.serveIssue(t.Context(), "b", rpc.None{}); !errors.Is(err, want) {
			t.Errorf("the keeper returned %q and %v, want %v", token, err, want)
		}
	}
}

func TestStoppingProcessIssuesNoToken(t *testing.T) {
	f := newFixture(t, &ticketFile{})
	if isStopping, err := f.serveIsStopping(t.Context(), "b", rpc.None{}); isStopping || err != nil {
		t.Errorf("a running process is stopping: %t (%v)", isStopping, err)
	}

	f.RequestToken()
	if _, err := f.serveIssue(t.Context(), "b", rpc.None{}); !errors.Is(err, errCannotKeep) {
		t.Errorf("a request for a token returned %v", err)
	}
}

func TestSuspectProcessUsesNoTokens(t *testing.T) {
	for name, disturb := range map[string]func(*fixture){
		"pause":    func(f *fixture) { f.pause = 5 * time.Second },
		"rollback": func(f *fixture) { f.RecordRollback() },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, &ticketFile{})
			f.pause = 5*time.Second - 1
			token := f.issue(t, "b")
			f.called = nil

			disturb(f)
			f.wantRedeemed(t, "b", token, false)
			if _, err := f.serveIssue(t.Context(), "b", rpc.None{}); !errors.Is(err, errCannotKeep) {
				t.Errorf("a request for a token returned %v", err)
			}

			f.RequestToken()
			if len(f.called) > 0 || f.next != (ticket{WasSuspect: true}) {
				t.Errorf("the process has called %v, and has the ticket %+v", f.called, f.next)
			}
		})
	}
}

func TestPauseDuringTheRequestSpoilsTheTicket(t *testing.T) {
	f := newFixture(t, &ticketFile{})
	f.respond = func(context.Context, string) ([]byte, error) {
		f.pause = time.Hour
		return []byte("token"), nil
	}

	f.RequestToken()
	if !f.next.WasSuspect {
		t.Errorf("the ticket %+v does not record the pause", f.next)
	}
}

func TestRequestSkipsMembersThatRefuse(t *testing.T) {
	for refusing, want := range map[string][]string{"b": {"c"}, "c": {"c", "b"}} {
		f := newFixture(t, &ticketFile{})
		f.respond = func(_ context.Context, member string) ([]byte, error) {
			if member == refusing {
				return nil, errors.New("unknown kind of request")
			}
			return []byte("token"), nil
		}

		synctest.Test(t, func(*testing.T) { f.RequestToken() })
		wantTicket := ticket{Keeper: want[len(want)-1] + ":1", Token: "token"}
		if !slices.Equal(f.called, want) || f.next != wantTicket {
			t.Errorf("the process has called %v for %+v, want %v and %+v", f.called, f.next, want, wantTicket)
		}
	}
}

func TestUnresponsiveMembersCostOneSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, &ticketFile{data: []byte(`{"token":"t"}`)})
		f.respond = func(ctx context.Context, _ string) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}

		began := time.Now()
		if isRedeemed := f.redeemToken(t.Context()); isRedeemed || time.Since(began) != time.Second {
			t.Errorf("after %v, the token was redeemed: %t", time.Since(began), isRedeemed)
		}

		began = time.Now()
		f.RequestToken()
		if f.next.Token != "" || time.Since(began) != time.Second {
			t.Errorf("after %v, the ticket is %+v", time.Since(began), f.next)
		}
	})
}

func TestOpenErasesTheTicket(t *testing.T) {
	file := &ticketFile{data: []byte(`{"token":"t"}`), saveErr: fs.ErrPermission}
	if newFixture(t, file).isErased {
		t.Error("the ticket counts as erased although the file is read-only")
	}

	file.saveErr = nil
	if f := newFixture(t, file); !f.isErased || f.previous.Token != "t" {
		t.Errorf("the ticket is %+v, and was erased: %t", f.previous, f.isErased)
	}
	if f := newFixture(t, file); f.previous != (ticket{}) {
		t.Errorf("the next process has found the ticket %+v", f.previous)
	}
}
