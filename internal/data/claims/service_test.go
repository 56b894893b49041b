package claims

import (
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/testkit/fakecluster"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

var (
	testWrite   = Write{Key: ring.Key{Bucket: "b", Key: "k"}, Hash: [16]byte{1}}
	testOptions = quorum.Options{W: 2, Timeout: time.Second}
)

// runWithService runs the test in virtual time, with a service whose claims go to a fake cluster.
func runWithService(t *testing.T, test func(t *testing.T, s *Service, c *fakecluster.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		var tasks sync.WaitGroup
		defer tasks.Wait()

		c := fakecluster.New(t)
		view := func() *cluster.View { return &cluster.View{Ring: c.Ring()} }
		test(t, New(Config{Coordinator: c, View: view, Properties: c.Set, Go: tasks.Go, Logger: slog.New(slog.DiscardHandler)}), c)
	})
}

// wantHistory checks what a further attempt would find.
func wantHistory(t *testing.T, s *Service, want History) {
	t.Helper()
	synctest.Wait()
	if got, err := s.Find(t.Context(), testWrite, testOptions).Wait(); got != want || err != nil {
		t.Fatalf("the history is %+v with the error %v, want %+v", got, err, want)
	}
}

func mustClaim(t *testing.T, s *Service) *Claim {
	t.Helper()
	claim := s.Start(t.Context(), testWrite, testOptions)
	if _, err := claim.Wait(); err != nil {
		t.Fatal(err)
	}
	return claim
}

func claimedNow() History {
	return History{Since: time.Now().Add(-vclock.ClientClockMargin).UnixMilli()}
}

func TestOnlyASoleClaimIsReleased(t *testing.T) {
	runWithService(t, func(t *testing.T, s *Service, c *fakecluster.Cluster) {
		mustClaim(t, s).Release()
		wantHistory(t, s, History{})

		first := claimedNow()
		mustClaim(t, s)
		time.Sleep(time.Minute)
		mustClaim(t, s).Release()
		wantHistory(t, s, first)
	})
}

func TestClaimStaysIfItsReleaseCannotRead(t *testing.T) {
	runWithService(t, func(t *testing.T, s *Service, c *fakecluster.Cluster) {
		claim := mustClaim(t, s)
		c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
			return quorum.GetResult{Object: claim.stored.Object}, quorum.ErrTimeout
		}
		claim.Release()

		c.OnGet = nil
		wantHistory(t, s, claimedNow())
	})
}

func TestMarkLastsForAPeriodAfterTheAcknowledgement(t *testing.T) {
	for _, isClosed := range []bool{false, true} {
		runWithService(t, func(t *testing.T, s *Service, c *fakecluster.Cluster) {
			claim := mustClaim(t, s)
			if isClosed {
				s.Close()
			}
			time.Sleep(time.Hour)
			claim.MarkApplied(OnMajority)
			synctest.Wait()

			time.Sleep(Period - time.Second)
			wantHistory(t, s, History{Since: longAgo, Mark: OnMajority, Anywhere: OnMinority})
			if siblings := c.Records[claim.put.Key.Name()].Object.Siblings; len(siblings) != 1 {
				t.Errorf("the mark has left %d siblings", len(siblings))
			}

			time.Sleep(time.Second)
			wantHistory(t, s, History{})
		})
	}
}

func TestAttemptNeedsBothItsClaimAndItsRead(t *testing.T) {
	missed := &quorum.UnsatisfiedError{}
	failed := &quorum.RefusedError{Reason: quorum.Failed}
	for name, test := range map[string]struct {
		w                     quorum.Level
		wasApplied            bool
		putErr, readErr, want error
	}{
		"a failed claim":                 {w: 2, putErr: failed, want: failed},
		"a failed read":                  {w: 2, readErr: missed, want: missed},
		"too many claims":                {w: 2, putErr: &quorum.RefusedError{Reason: quorum.TooManySiblings}, want: ErrTooManyAttempts},
		"too many ids":                   {w: 2, putErr: &quorum.RefusedError{Reason: quorum.TooLarge}, want: ErrTooManyIDs},
		"a replay needs no claim":        {w: 2, wasApplied: true, putErr: failed},
		"one replica and no owner":       {w: 1, readErr: missed},
		"one replica and a failed claim": {w: 1, putErr: failed, readErr: missed, want: failed},
		"one replica and a timeout":      {w: 1, readErr: quorum.ErrTimeout, want: quorum.ErrTimeout},
	} {
		runWithService(t, func(t *testing.T, s *Service, c *fakecluster.Cluster) {
			if test.wasApplied {
				mustClaim(t, s).MarkApplied(OnMajority)
				synctest.Wait()
			}
			if test.putErr != nil {
				c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{}, test.putErr }
			}
			if test.readErr != nil {
				c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, test.readErr }
			}

			_, err := s.Start(t.Context(), testWrite, quorum.Options{W: test.w, Timeout: time.Second}).Wait()
			if !errors.Is(err, test.want) {
				t.Errorf("%s: the error is %v, want %v", name, err, test.want)
			}
		})
	}
}

func TestNodeWithoutARingStoresNoClaim(t *testing.T) {
	runWithService(t, func(t *testing.T, s *Service, c *fakecluster.Cluster) {
		s.cfg.View = func() *cluster.View { return nil }
		if _, err := s.Start(t.Context(), testWrite, testOptions).Wait(); err != quorum.ErrNotReady || len(c.Puts) > 0 {
			t.Errorf("the error is %v after %d puts", err, len(c.Puts))
		}
	})
}

// acceptingStore accepts every put.
type acceptingStore struct{ replica.Store }

func (acceptingStore) Put(p storage.Put) { p.Done(vclock.Object{}, nil) }

func TestLimitRefusesOnlyClaims(t *testing.T) {
	const limit = 10
	for name, test := range map[string]struct {
		name      string
		write     vclock.Write
		count     int64
		isRefused bool
	}{
		"a claim below the limit": {name: namePrefix, count: limit - 1},
		"a claim at the limit":    {name: namePrefix, count: limit, isRefused: true},
		"a mark":                  {name: namePrefix, count: limit, write: vclock.Write{Value: []byte{byte(OnMajority)}}},
		"a release":               {name: namePrefix, count: limit, write: vclock.Write{Deleted: true}},
		"a client's empty value":  {name: testWrite.Key.Name(), count: limit},
	} {
		var errs []error
		store := LimitedStore{Store: acceptingStore{}, Count: func() int64 { return test.count }, Limit: limit}
		store.Put(storage.Put{Key: storage.Key{Name: test.name}, Write: test.write, Done: func(_ vclock.Object, err error) { errs = append(errs, err) }})

		if len(errs) != 1 || (errs[0] != nil) != test.isRefused {
			t.Errorf("%s: the results are %v", name, errs)
		}
	}
}
