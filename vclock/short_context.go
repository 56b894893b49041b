package vclock

// A context grows with every actor of its key, until proxies refuse it as a header. A short context has
// only the dots and request markers of the siblings that the client has read.
//
// A replica that has seen those dots has also seen everything that they replaced, so the short context
// has the effect of the full context there. Any other replica must first merge an object that has the
// dots, or it would keep values that the client knows to be replaced. See docs/design/causality.md#short-contexts.

const (
	// formatShortContext is the first byte of a decoded short context.
	formatShortContext = 3

	// MaxContextBytes is the length above which a context should be shortened. It leaves room for other
	// headers within the 4 KiB that nginx accepts by default.
	MaxContextBytes = 3000
)

// ShortContext returns the entries of [Object.Context] that concern the siblings. o must have a sibling.
func (o Object) ShortContext() Clock {
	full := o.Context()

	var short Clock
	for i := range o.Siblings {
		s := &o.Siblings[i]
		short = short.Join(Clock{s.Dot})

		if full.hasMarker(s.RequestID) {
			marker := s.RequestID.markerActor()
			short = short.Join(Clock{{Actor: marker, Counter: full.Get(marker)}})
		}
	}
	return short
}

// EncodeShortContext is like [EncodeContext] for the result of [Object.ShortContext], or for any other context
// that only a replica with its dots may apply.
func EncodeShortContext(c Clock, bind uint64) string {
	return encodeContext(formatShortContext, c, bind)
}

// DecodeAnyContext is like [DecodeContext], but also accepts a short context.
func DecodeAnyContext(text string, bind uint64) (c Clock, isShort bool, err error) {
	c, err = decodeContext(formatContext, text, bind)
	if err != ErrContextDamaged {
		return c, false, err
	}

	c, err = decodeContext(formatShortContext, text, bind)
	return c, err == nil, err
}
