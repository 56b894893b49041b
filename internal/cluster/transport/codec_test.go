package transport

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const fuzzFrameBytes = 8 << 10

// FuzzFrames reads arbitrary bytes as a connection would. The reader must not panic or allocate
// more than has arrived, and each accepted frame must be the only encoding of its content.
func FuzzFrames(f *testing.F) {
	part := bytes.Repeat([]byte("p"), minPartBytes)
	for _, frames := range [][]byte{
		encodeFrame(header{flags: flagHeartbeat}, nil),
		encodeFrame(header{id: 1, kind: 2, ring: 3, timeoutMillis: 4}, []byte("request")),
		encodeFrame(header{id: 1, kind: 2, ring: 3, flags: flagResponse}, []byte("answer")),
		append(encodeFrame(header{id: 1, flags: flagMore}, part), encodeFrame(header{id: 1, flags: flagPart}, part)...),
		append(encodeFrame(header{id: 1, flags: flagMore}, part), encodeFrame(header{id: 1, flags: flagPart | flagAbort}, nil)...),
		append(encodeFrame(header{id: 1, flags: flagMore}, part), encodeFrame(header{id: 2, flags: flagMore}, part)...),
		[]byte("\xff\xff\xff\xff and more"),
	} {
		f.Add(frames)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bufio.NewReader(bytes.NewReader(b))
		a := assembler{max: 3 * minPartBytes}
		var again []byte
		for {
			h, payload, err := readFrame(r, fuzzFrameBytes)
			if err != nil {
				if !errors.Is(err, errMalformed) && err != io.EOF && err != io.ErrUnexpectedEOF {
					t.Fatalf("error %v", err)
				}
				break
			}
			again = appendFrame(again, h, payload)
			if !bytes.HasPrefix(b, again) {
				t.Fatalf("%+v and %d bytes are encoded in two ways", h, len(payload))
			}
			if h.hasFlag(flagHeartbeat) {
				continue
			}
			_, message, whole, err := a.addFrame(h, payload)
			checkAssembler(t, &a)
			if err != nil {
				if !errors.Is(err, errMalformed) {
					t.Fatalf("error %v", err)
				}
				break
			}
			if whole && len(message) > len(again) {
				t.Fatalf("a message of %d bytes out of %d", len(message), len(again))
			}
		}
	})
}

// checkAssembler checks that the assembler's byte count matches the buffered parts.
func checkAssembler(t *testing.T, a *assembler) {
	t.Helper()
	var held int64
	for _, m := range a.open {
		for _, p := range m.parts {
			held += int64(len(p))
		}
		if m.discarded && m.parts != nil {
			t.Fatal("a dropped message is kept")
		}
	}
	if held != a.buffered || held > a.max+fuzzFrameBytes {
		t.Fatalf("%d bytes kept, %d counted, at most %d", held, a.buffered, a.max)
	}
}

// FuzzParts sends messages of arbitrary sizes through the queue and cancels some of them. The
// assembler's output must match the input.
func FuzzParts(f *testing.F) {
	f.Add([]byte{1, 2, 3}, uint16(4096))
	f.Add([]byte{255, 0, 255, 7, 130, 129, 128}, uint16(5000))
	f.Fuzz(func(t *testing.T, sizes []byte, frameBytes uint16) {
		limit := int64(max(minFrameBytes, int(frameBytes)%fuzzFrameBytes))
		l := link{queue: newQueue(), maxFrame: limit}
		l.queue.setLimits(limit, 300<<10)
		want := make(map[uint64][]byte)
		var later []*atomic.Bool // cancelled after the first parts were sent
		for i, s := range sizes[:min(len(sizes), 50)] {
			id := uint64(i + 1)
			payload := make([]byte, int(s)*1000)
			rand.NewChaCha8([32]byte{s}).Read(payload)
			first, tail := payload, [][]byte(nil)
			if n := len(payload); i%2 == 1 {
				first, tail = payload[:n/7], [][]byte{payload[n/7 : n/2], nil, payload[n/2:], nil}
			}
			over := new(atomic.Bool)
			over.Store(s%16 == 3)
			l.enqueueMessage(header{id: id, kind: s, ring: id, timeoutMillis: 9}, first, tail, 0, 0, over)
			if !over.Load() || int64(len(payload)) <= limit { // A small message cannot be cancelled once it is queued.
				want[id] = payload
			}
			if s%16 == 5 {
				later = append(later, over)
			}
		}
		a := assembler{max: 300 << 10}
		for {
			b := l.queue.nextBatch()
			if b.frames == 0 {
				break
			}
			var written bytes.Buffer
			if err := b.writeTo(&written); err != nil || int64(written.Len()) != b.size {
				t.Fatalf("wrote %d bytes of a batch of %d: %v", written.Len(), b.size, err)
			}
			r := bufio.NewReader(&written)
			frames := 0
			for ; ; frames++ {
				h, payload, err := readFrame(r, int(limit))
				if err == io.EOF {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				head, message, whole, err := a.addFrame(h, payload)
				if err != nil {
					t.Fatal(err)
				}
				checkAssembler(t, &a)
				if !whole {
					continue
				}
				if !bytes.Equal(message, want[h.id]) || head.ring != h.id || head.timeoutMillis != 9 || head.flags != 0 {
					t.Fatalf("message %d: %+v, %d bytes, want %d", h.id, head, len(message), len(want[h.id]))
				}
				delete(want, h.id)
			}
			if frames != b.frames {
				t.Fatalf("%d frames in a batch of %d", frames, b.frames)
			}
			l.queue.releaseBatch(b)
			for _, over := range later {
				over.Store(true)
			}
		}
		for id := range want {
			if sizes[id-1]%16 == 5 {
				delete(want, id)
			}
		}
		if len(want) != 0 || a.buffered != 0 || l.queue.exceedsLimits(0, 0) {
			t.Fatalf("%d messages missing, %d bytes kept, waiting: %v", len(want), a.buffered, l.queue.exceedsLimits(0, 0))
		}
	})
}

func FuzzHello(f *testing.F) {
	for _, h := range []hello{rawHello(), rawHello(func(h *hello) { h.cluster = strings.Repeat("c", 255) })} {
		f.Add(h.appendTo(nil)[magicBytes+6:])
	}
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		h, err := decodeHello(body)
		if err != nil {
			if !errors.Is(err, errMalformed) {
				t.Fatalf("error %v", err)
			}
			return
		}
		b := h.appendTo(nil)
		// An older version sends only the first fields of the position, and the others are then 0.
		if !bytes.HasPrefix(body, bytes.TrimRight(b[magicBytes+6:], "\x00")) {
			t.Fatalf("%+v is encoded in two ways", h)
		}
		again, err := readHello(bytes.NewReader(b[magicBytes:]))
		if err != nil || again != h {
			t.Fatalf("%+v became %+v, %v", h, again, err)
		}
	})
}

func TestFrameCorruptionIsDetected(t *testing.T) {
	whole := encodeFrame(header{id: 77, kind: 3, ring: 5, timeoutMillis: 1000}, []byte("a payload"))
	for i := range len(whole) * 8 {
		b := bytes.Clone(whole)
		b[i/8] ^= 1 << (i % 8)
		if _, _, err := readFrame(bufio.NewReader(bytes.NewReader(b)), 1000); err == nil {
			t.Errorf("bit %d is flipped, but the frame is accepted", i)
		}
	}
	for i := range whole {
		_, _, err := readFrame(bufio.NewReader(bytes.NewReader(whole[:i])), 1000)
		if want := map[bool]error{true: io.EOF, false: io.ErrUnexpectedEOF}[i == 0]; err != want {
			t.Errorf("%d of %d bytes: %v, want %v", i, len(whole), err, want)
		}
	}
}

func TestAssemblerLimits(t *testing.T) {
	part := make([]byte, minPartBytes)
	begin := func(id uint64) header { return header{id: id, flags: flagMore} }
	on := func(id uint64) header { return header{id: id, flags: flagMore | flagPart} }
	for name, frames := range map[string][]header{
		"one message":       {begin(1), on(1), on(1), on(1)},
		"several messages":  {begin(1), begin(2), begin(3), begin(4)},
		"message unwanted":  {{id: 1}, on(1), on(1), on(1)}, // id 1 is discarded below
		"one after another": {begin(1), {id: 1, flags: flagPart}, begin(1), on(1), {id: 1, flags: flagPart}},
	} {
		a := assembler{max: 3 * minPartBytes}
		var failed error
		for i, h := range frames {
			refuse := h == header{id: 1}
			if refuse {
				h = begin(1)
			}
			_, _, _, err := a.addFrame(h, part)
			if refuse {
				a.discardMessage(1)
			}
			if failed = err; err != nil && i != len(frames)-1 {
				t.Errorf("%s: frame %d: %v", name, i, err)
			}
		}
		if over := name != "one after another"; over != errors.Is(failed, errMalformed) {
			t.Errorf("%s: the last frame: %v", name, failed)
		}
	}
}

// A discarded message needs little memory, but the number of such messages must be limited too.
func TestAssemblerDiscardedMessagesAreBounded(t *testing.T) {
	part := make([]byte, minPartBytes)
	a := assembler{max: 1 << 20}
	for id := uint64(1); id <= 100_000; id++ {
		if _, _, _, err := a.addFrame(header{id: id, flags: flagMore}, part); err != nil {
			if !errors.Is(err, errMalformed) {
				t.Fatal(err)
			}
			return
		}
		a.discardMessage(id)
	}
	t.Errorf("%d messages are open at once", len(a.open))
}

func TestTimeoutToMillis(t *testing.T) {
	for d, want := range map[time.Duration]uint32{
		1: 1, time.Millisecond: 1, time.Millisecond + 1: 2, time.Second: 1000,
		100 * 24 * time.Hour: math.MaxUint32, math.MaxInt64: math.MaxUint32, -5: 1,
	} {
		if got := timeoutToMillis(d); got != want {
			t.Errorf("timeoutToMillis(%d) = %d, want %d", d, got, want)
		}
	}
}
