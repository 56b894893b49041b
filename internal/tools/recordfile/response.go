package recordfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"cartwheel/internal/base/jsonsyntax"
)

// responseParser streams the records of a DynamoDB scan, of CouchDB's _all_docs or of a range in etcd. Such a response is one
// JSON object of any size with an array of records. The responses for several pages may follow each other.
type responseParser struct {
	jsonStreamParser

	envelope []byte  // the current response so far, without its records and whitespace
	scanner  scanner // has scanned the envelope
	hasArray bool    // the current response has the array of records
	last     []byte  // the envelope of the last complete response
	etcd     etcdPages
}

func (p *responseParser) nextRecord() (Record, error) {
	for {
		c, err := p.text.ReadByte()
		switch {
		case errors.Is(err, io.EOF) && len(p.envelope) > 0:
			return Record{}, incompletef("the response is not closed after object %d (line %d), so the file is truncated; "+
				"copy or download it again", p.count, p.line)
		case err != nil:
			return Record{}, err
		case c == '\n':
			p.line++
		case !p.scanner.quoted && (c == ' ' || c == '\t' || c == '\r'), p.inArray && c == ',':
		case p.inArray && c == '{':
			return p.readRecord()
		case p.inArray && c != ']', len(p.envelope) == 0 && c != '{':
			return Record{}, fmt.Errorf("line %d: expected a JSON object but found %q; export the data again", p.line, c)
		default:
			if err := p.extendEnvelope(c); err != nil {
				return Record{}, fmt.Errorf("line %d: %w; export the data again", p.line, err)
			}
		}
	}
}

// readRecord reads the record whose opening brace was the last byte read.
func (p *responseParser) readRecord() (Record, error) {
	if err := p.text.UnreadByte(); err != nil {
		return Record{}, err
	}
	return p.jsonStreamParser.nextRecord()
}

// extendEnvelope adds a byte that belongs to no record, and checks the response if that byte is its last.
func (p *responseParser) extendEnvelope(c byte) error {
	name := p.opts.From.arrayName()
	p.envelope = append(p.envelope, c)
	_, done := p.scanner.scan([]byte{c})
	p.inArray = p.scanner.depth == 2 && bytes.HasSuffix(p.envelope, []byte(`"`+name+`":[`))
	p.hasArray = p.hasArray || p.inArray
	switch {
	case len(p.envelope) > maxEnvelopeBytes:
		return fmt.Errorf("the response has more than 1 MiB outside of the array %q, which is the limit", name)
	case !done:
		return nil
	case !jsonsyntax.IsValid(p.envelope):
		return errors.New("the response is not valid JSON")
	case findChild(p.envelope, "error") != nil:
		return fmt.Errorf("the response reports the error %s", truncateName(string(findChild(p.envelope, "error"))))
	case p.opts.From == Etcd:
		if err := p.etcd.add(p.envelope, p.count); err != nil {
			return err
		}
	case !p.hasArray:
		return fmt.Errorf("the response has no array %q", name)
	}
	p.last, p.envelope, p.hasArray = p.envelope, nil, false
	return nil
}

// describeGaps describes the data that the database has, but left out of its responses.
func (p *responseParser) describeGaps() (texts []string) {
	for _, name := range []string{"NextToken", "LastEvaluatedKey"} {
		if next := string(findChild(p.last, name)); next != "" && next != "null" && next != "{}" {
			texts = append(texts, fmt.Sprintf("the scan ends with %s, so the table may have more items; load the remaining pages too", name))
		}
	}
	if total, err := strconv.Atoi(string(findChild(p.last, "total_rows"))); err == nil && total > p.count {
		texts = append(texts, fmt.Sprintf("it has only %d of the database's %d rows; load the remaining rows too", p.count, total))
	}
	return append(texts, p.etcd.describeGaps()...)
}
