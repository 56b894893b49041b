package bulk

import (
	"context"
	"errors"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/tools/job"
)

// loadWith loads input into a fake bucket, in which every record has the error cause. It returns the position that the
// load has printed, and the request ids of the records that it has sent.
func loadWith(t *testing.T, l *Loader, input string, cause error) (end *job.Position, ids []string, err error) {
	t.Helper()
	l.Explain, l.Clients, l.FromFile = error.Error, 1, true
	l.store = func(_ context.Context, items []*loadItem) {
		for _, i := range items {
			if i.err = cause; i.step != verifying && i.typed == nil {
				ids = append(ids, i.values[0].requestID)
			}
		}
	}
	err = l.Run(t.Context(), newTestReader(t, strings.NewReader(input)))

	if p, _, hasStarted := l.Position(); hasStarted {
		parsed, parseErr := job.ParsePosition(p.String())
		if parseErr != nil {
			t.Fatal(parseErr)
		}
		end = &parsed
	}
	return end, ids, err
}

func TestResumeNeedsTheSameLoad(t *testing.T) {
	const (
		plain = `{"key":"a","context":"c","value":"1","content_type":"t/1","content_encoding":"e1","meta":{"m":"m1"},"expires":"2100-01-01T00:00:00Z"}` + "\n"
		typed = `{"key":"b","datatype":"counter","value":77,"expires":"2200-01-01T00:00:00Z"}` + "\n"
		more  = `{"key":"c","value":"3"}`
		input = plain + typed + more
	)
	from, _, err := loadWith(t, &Loader{FileSum: 1}, plain+typed, nil)
	if err != nil {
		t.Fatal(err)
	}

	wantRefusal := func(name string, l *Loader, input string) {
		t.Helper()
		l.Resume = from
		if _, ids, err := loadWith(t, l, input, nil); !errors.Is(err, ErrOtherLoad) || len(ids) > 0 {
			t.Errorf("%s: got %v after %d writes", name, err, len(ids))
		}
	}
	for old, edited := range map[string]string{
		`"a"`: `"x"`, `"c",`: `"d",`, `"1"`: `"9"`, "t/1": "t/2", "e1": "e2", "m1": "m2", "2100": "2101", "77": "78", "2200": "2201",
	} {
		wantRefusal(edited, &Loader{}, strings.Replace(input, old, edited, 1))
	}
	wantRefusal("another order", &Loader{}, typed+plain+more)
	wantRefusal("a shorter input", &Loader{}, plain)
	wantRefusal("another file", &Loader{FileSum: 2}, input)
	wantRefusal("another bucket", &Loader{Bucket: client.Bucket{Name: "other"}}, input)
	wantRefusal("another mode", &Loader{Replace: true}, input)
	wantRefusal("another format", &Loader{Format: "other"}, input)

	if _, ids, err := loadWith(t, &Loader{Resume: from}, input, nil); err != nil || len(ids) != 1 {
		t.Errorf("the same input as a stream: got %v after %d writes", err, len(ids))
	}
}

func TestPositionOfAStreamFitsAFile(t *testing.T) {
	from, _, _ := loadWith(t, &Loader{}, numberedLines(0, 2), nil)
	if _, ids, err := loadWith(t, &Loader{Resume: from, FileSum: 1}, numberedLines(0, 3), nil); err != nil || len(ids) != 1 {
		t.Errorf("got %v after %d writes", err, len(ids))
	}
}

// The records after a rejected one may already be stored, so its correction must not change their ids.
func TestCorrectionChangesOnlyTheIDOfItsRecord(t *testing.T) {
	input := numberedLines(0, 2)
	from, before, _ := loadWith(t, &Loader{StopOnError: true, Batch: 2, FileSum: 1}, input, client.ErrBadRequest)

	corrected := strings.Replace(input, `"v"`, `"corrected"`, 1)
	_, after, err := loadWith(t, &Loader{StopOnError: true, Batch: 2, FileSum: 2, Resume: from}, corrected, nil)
	if err != nil || len(after) != 2 || after[0] == before[0] || after[1] != before[1] {
		t.Errorf("the ids are %q and then %q: %v", before, after, err)
	}
}

// A token can expire during a load, and a cluster can be down. Such records are valid, so the resumed load must store them.
func TestResumedLoadStoresTheDeniedAndUnavailableRecords(t *testing.T) {
	for _, cause := range []error{client.ErrUnauthenticated, errClusterDown, errMayBeDeleted} {
		from, _, _ := loadWith(t, &Loader{}, numberedLines(0, 2), cause)
		if _, ids, err := loadWith(t, &Loader{Resume: from}, numberedLines(0, 2), nil); err != nil || len(ids) != 2 {
			t.Errorf("%v: got %v after %d writes", cause, err, len(ids))
		}
	}
}

// The interrupted load may have stored the record that the edit has removed.
func TestResumeNoticesAnEditOfUnfinishedRecords(t *testing.T) {
	input := numberedLines(0, 3)
	from, _, _ := loadWith(t, &Loader{}, input, errClusterDown)

	for _, edited := range []string{strings.Replace(input, "k1", "other", 1), numberedLines(0, 2)} {
		if _, _, err := loadWith(t, &Loader{Resume: from}, edited, nil); !errors.Is(err, errOtherSentRecords) {
			t.Errorf("%q: got %v", edited, err)
		}
	}
}
