package transport

// maxOpenMessages bounds the unfinished messages of one connection, unwanted ones included. An
// honest peer has at most maxParallelLarge; a later version may have more.
const maxOpenMessages = 1024

// assembler puts the parts of messages together. It keeps no more than has arrived, and at most max
// bytes. Only the connection's reader uses it.
//
// Parts of several messages may alternate, with small messages between them:
//
//	message 7, first part | message 9, whole | message 8, first part | message 7, last part
type assembler struct {
	max  int64 // the most bytes of all unfinished messages
	held int64 // the present bytes
	open map[uint64]*assembly
}

// assembly is one unfinished message.
type assembly struct {
	head  header   // of the first part
	parts [][]byte // nil after discard
	size  int64
	drop  bool // the message is unwanted: its parts are read and thrown away
}

// add adds one frame. When a wanted message is complete, add returns whole=true with its head and
// payload. An error is always errMalformed.
func (a *assembler) add(h header, payload []byte) (head header, message []byte, whole bool, err error) {
	if !h.has(flagMore | flagPart) {
		if a.open[h.id] != nil {
			return h, nil, false, malformed("message %d reuses the id of an unfinished message", h.id)
		}
		return h, payload, true, nil
	}
	m, err := a.find(h)
	if err != nil {
		return h, nil, false, err
	}
	if h.has(flagAbort) {
		// The sender has given up: its call is over, and nobody waits for the rest.
		a.close(h.id, m)
		return h, nil, false, nil
	}
	if err := a.addPart(h.id, m, payload); err != nil || h.has(flagMore) {
		return h, nil, false, err
	}
	head = m.head
	head.flags &^= flagMore
	wanted := !m.drop
	if wanted {
		// Made only now that its size is known, and has arrived: no peer can ask for memory with a
		// number.
		message = make([]byte, 0, m.size)
		for _, p := range m.parts {
			message = append(message, p...)
		}
	}
	a.close(h.id, m)
	return head, message, wanted, nil
}

// find returns the unfinished message that the part with this header belongs to. The first part
// begins one.
func (a *assembler) find(h header) (*assembly, error) {
	m := a.open[h.id]
	switch {
	case h.has(flagPart) && m == nil:
		return nil, malformed("received a continuation of unknown message %d", h.id)
	case h.has(flagPart) && m.head.kind != h.kind:
		return nil, malformed("message %d changes its kind from %d to %d", h.id, m.head.kind, h.kind)
	case h.has(flagPart):
		return m, nil
	case m != nil:
		return nil, malformed("message %d begins twice", h.id)
	case len(a.open) >= maxOpenMessages:
		return nil, malformed("more than %d unfinished messages", maxOpenMessages)
	}
	if a.open == nil {
		a.open = make(map[uint64]*assembly)
	}
	m = &assembly{head: h}
	a.open[h.id] = m
	return m, nil
}

// addPart keeps the payload of a wanted message. The limits also count unwanted ones.
func (a *assembler) addPart(id uint64, m *assembly, payload []byte) error {
	m.size += int64(len(payload))
	// An unwanted message takes no memory, but a peer that sends without end breaks the protocol.
	if m.size > a.max {
		return malformed("message %d exceeds %d bytes", id, a.max)
	}
	if !m.drop {
		m.parts = append(m.parts, payload)
		a.held += int64(len(payload))
	}
	if a.held > a.max {
		return malformed("unfinished messages exceed %d bytes", a.max)
	}
	return nil
}

// close removes a message that has ended.
func (a *assembler) close(id uint64, m *assembly) {
	a.discard(m)
	delete(a.open, id)
}

// discard throws away the parts of m, those that arrived and those to come.
func (a *assembler) discard(m *assembly) {
	for _, p := range m.parts {
		a.held -= int64(len(p))
	}
	m.parts, m.drop = nil, true
}

// refuse makes a message unwanted, if it is unfinished.
func (a *assembler) refuse(id uint64) {
	if m := a.open[id]; m != nil {
		a.discard(m)
	}
}
