package bulk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// fakeBucket keeps the request ids of each key's writes, and the value of its latest write.
type fakeBucket struct {
	mu     sync.Mutex
	random *rand.Rand
	ids    map[string]int // the number of different request ids of each key
	seen   map[string]bool
	latest map[string]string
}

func newFakeBucket(seed uint64) *fakeBucket {
	return &fakeBucket{random: rand.New(rand.NewPCG(seed, 1)), ids: map[string]int{}, seen: map[string]bool{}, latest: map[string]string{}}
}

// store takes a random time, so that chunks finish out of order. It rejects the value "bad".
func (b *fakeBucket) store(ctx context.Context, items []*loadItem) {
	b.mu.Lock()
	delay := time.Duration(b.random.IntN(1000)) * time.Millisecond
	b.mu.Unlock()
	time.Sleep(delay)

	b.mu.Lock()
	defer b.mu.Unlock()
	for _, i := range items {
		value, id := string(i.values[0].Body), i.values[0].requestID
		i.err = ctx.Err()
		switch {
		case value == "bad":
			i.err = client.ErrBadRequest
		case i.err == nil || b.random.IntN(2) == 0: // An interrupted write may still be stored.
			b.latest[i.key] = value
			if !b.seen[id] {
				b.seen[id] = true
				b.ids[i.key]++
			}
		}
	}
}

// mixedInput has repeated keys, an invalid record, and a record that the cluster rejects.
func mixedInput(random *rand.Rand) string {
	lines := make([]string, 400)
	for n := range lines {
		lines[n] = fmt.Sprintf(`{"key":"k%d","value":"v%d"}`, random.IntN(300), n)
	}
	lines[1+random.IntN(199)] = `{"key":"invalid"}`
	lines[200+random.IntN(200)] = `{"key":"rejected","value":"bad"}`
	return strings.Join(lines, "\n")
}

func newResumingLoader(b *fakeBucket, replace bool, from ResumePoint) *Loader {
	return &Loader{Explain: error.Error, Clients: 4, MaxBatches: 3, Batch: 10, FromFile: true, Replace: replace, Resume: from, store: b.store}
}

// A killed load leaves only a point that it has printed earlier, so any earlier point must work too.
func TestResumedLoadEqualsOneWholeRun(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			input, replace := mixedInput(random), seed%2 == 0

			want := newFakeBucket(seed)
			if err := newResumingLoader(want, replace, ResumePoint{}).Run(t.Context(), newTestReader(t, strings.NewReader(input))); err != nil {
				t.Fatal(err)
			}

			got := newFakeBucket(seed)
			var l *Loader
			var from ResumePoint
			for isComplete := false; !isComplete; {
				l = newResumingLoader(got, replace, from)
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+random.IntN(5000))*time.Millisecond)
				err := l.Run(ctx, newTestReader(t, strings.NewReader(input)))
				cancel()

				point, hasGaps, _ := l.ResumePoint()
				isComplete = err == nil && !hasGaps
				if from == (ResumePoint{}) || random.IntN(3) > 0 {
					if from, err = ParseResumePoint(point.String()); err != nil {
						t.Fatal(err)
					}
				}
			}

			if !maps.Equal(got.ids, want.ids) || replace && !maps.Equal(got.latest, want.latest) {
				t.Errorf("seed %d: the keys have other writes than after one run", seed)
			}
			if p := l.Progress(); p.Failed != 2 || p.Read != 400 {
				t.Errorf("seed %d: the last run reports %+v", seed, p)
			}
		})
	}
}

func TestResumeNeedsTheSameLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const input = `{"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"2"}` + "\n"
		first := newResumingLoader(newFakeBucket(1), false, ResumePoint{})
		if err := first.Run(t.Context(), newTestReader(t, strings.NewReader(input))); err != nil {
			t.Fatal(err)
		}
		point, _, _ := first.ResumePoint()

		const more = `{"key":"c","value":"3"}`
		for name, c := range map[string]struct {
			input, bucket string
			replace       bool
		}{
			"other value":  {input: strings.Replace(input, "1", "9", 1) + more},
			"other key":    {input: strings.Replace(input, `"b"`, `"x"`, 1) + more},
			"shorter":      {input: more},
			"other bucket": {input: input + more, bucket: "other"},
			"other mode":   {input: input + more, replace: true},
		} {
			bucket := newFakeBucket(1)
			l := newResumingLoader(bucket, c.replace, point)
			l.Bucket.Name = c.bucket
			if err := l.Run(t.Context(), newTestReader(t, strings.NewReader(c.input))); !errors.Is(err, ErrOtherLoad) || len(bucket.ids) > 0 {
				t.Errorf("%s: got %v, with the writes %v", name, err, bucket.ids)
			}
		}
	})
}

func TestParseResumePoint(t *testing.T) {
	const valid = "00000000000000ab-12-000000cd-3"
	for text, isValid := range map[string]bool{
		valid: true, " " + strings.ToUpper(valid) + "\r\n": true,
		"": false, "12": false, valid[1:]: false, valid + "-1": false, valid + "0": false, strings.Replace(valid, "ab", "00", 1): false,
		strings.Replace(valid, "12", "18446744073709551615", 1): false,
	} {
		if _, err := ParseResumePoint(text); (err == nil) != isValid {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

// The records after a rejected one may already be stored, so its correction must not change their ids.
func TestResumeAfterACorrectionStoresNothingTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const input = `{"key":"a","value":"bad"}` + "\n" + `{"key":"b","value":"2"}` + "\n"
		bucket := newFakeBucket(1)
		first := newResumingLoader(bucket, false, ResumePoint{})
		first.StopOnError, first.FileBytes = true, int64(len(input))
		if err := first.Run(t.Context(), newTestReader(t, strings.NewReader(input))); err == nil {
			t.Fatal("the load has not stopped")
		}

		point, _, _ := first.ResumePoint()
		corrected := strings.NewReader(strings.Replace(input, "bad", "good", 1))
		resumed := newResumingLoader(bucket, false, point)
		resumed.StopOnError, resumed.FileBytes = true, corrected.Size()
		if err := resumed.Run(t.Context(), newTestReader(t, corrected)); err != nil {
			t.Fatal(err)
		}

		if want := map[string]int{"a": 1, "b": 1}; !maps.Equal(bucket.ids, want) {
			t.Errorf("the keys have %v different writes, want %v", bucket.ids, want)
		}
	})
}

// A token can expire during a load, and a cluster can be down. Such records are valid, so the resumed load must store them.
func TestResumedLoadStoresTheDeniedAndUnavailableRecords(t *testing.T) {
	for _, cause := range []error{client.ErrUnauthenticated, errClusterDown} {
		synctest.Test(t, func(t *testing.T) {
			const input = `{"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"2"}` + "\n"
			bucket := newFakeBucket(1)
			failed := newResumingLoader(bucket, false, ResumePoint{})
			failed.store = fakeStore(func(string) error { return cause })
			if err := failed.Run(t.Context(), newTestReader(t, strings.NewReader(input))); failed.Progress().Failed == 0 {
				t.Fatalf("%v: no record has failed, and the load has ended with %v", cause, err)
			}

			point, _, _ := failed.ResumePoint()
			resumed := newResumingLoader(bucket, false, point)
			if err := resumed.Run(t.Context(), newTestReader(t, strings.NewReader(input))); err != nil {
				t.Fatal(err)
			}

			if want := map[string]string{"a": "1", "b": "2"}; !maps.Equal(bucket.latest, want) || resumed.Progress().Failed > 0 {
				t.Errorf("%v: the bucket has %v after %+v", cause, bucket.latest, resumed.Progress())
			}
		})
	}
}

func TestResumeNoticesAnotherValueOfADataType(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := func(from ResumePoint, value int) (ResumePoint, error) {
			l := &Loader{Explain: error.Error, Clients: 1, Resume: from, store: func(context.Context, []*loadItem) {}}
			input := fmt.Sprintf(`{"key":"a","datatype":"counter","value":%d}`, value)
			err := l.Run(t.Context(), newTestReader(t, strings.NewReader(input)))

			point, _, _ := l.ResumePoint()
			return point, err
		}

		point, err := load(ResumePoint{}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := load(point, 2); !errors.Is(err, ErrOtherLoad) {
			t.Errorf("the load of another value has ended with %v", err)
		}
	})
}

func TestMistypedPointIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const input = `{"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"2"}` + "\n"
		first := newResumingLoader(newFakeBucket(1), false, ResumePoint{})
		if err := first.Run(t.Context(), newTestReader(t, strings.NewReader(input))); err != nil {
			t.Fatal(err)
		}
		point, _, _ := first.ResumePoint()
		text := point.String()

		for i := range text {
			mistyped := text[:i] + "1" + text[i+1:]
			from, err := ParseResumePoint(mistyped)
			if err == nil {
				err = newResumingLoader(newFakeBucket(1), false, from).Run(t.Context(), newTestReader(t, strings.NewReader(input)))
			}
			if (err == nil) != (mistyped == text) {
				t.Errorf("%s in place of %s: got %v", mistyped, text, err)
			}
		}
	})
}
