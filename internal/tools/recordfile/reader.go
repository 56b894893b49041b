package recordfile

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"regexp"
	"strings"

	"cartwheel/internal/base/jsonsyntax"
)

// Options override the default field names and the encoding of a file.
type Options struct {
	// Key is the column or JSON field with the key (default "key", or "_id" with From). Unless a field has
	// that very name, Key can also be a JSON Pointer or a comma-separated list, whose fields stay in the value.
	// With Key, JSON objects that have no field for a value are read as with Columns.
	Key string
	// Value is the column or JSON field with the value (default "value"). If it is set, unknown
	// fields are ignored.
	Value    string
	Columns  bool   // store all columns except the key as one JSON object
	Encoding string // an HTML encoding name (default UTF-8), which a byte-order mark overrides
	// Numbers names the columns of a table that are stored as JSON numbers. It implies Columns.
	Numbers []string
	// Decimal is DecimalPoint or DecimalComma. If it is empty, a number that could have either is invalid.
	Decimal string
	// LiteralQuotes says that a table has no quoted fields, so that quotation marks are ordinary text.
	LiteralQuotes bool
	// CSVQuotes confirms that a TSV file quotes its fields like CSV. Otherwise a row with ambiguous quotation marks is invalid.
	CSVQuotes bool
	// From is the database that exported the file, if any. Value and Columns then have no effect, and neither has Key for a
	// key-value store.
	From Database

	entries *entryDecoder // set by NewReader if From is a key-value store
	objects objectKind
	gaps    gaps
}

// Reader reads the records of one file. It is not safe for concurrent use. It starts no goroutines
// and does not have to be closed.
type Reader struct {
	source     *sourceReader
	text       *textReader
	parser     parser
	formatName string
	suggestion *Suggestion
	opts       *Options // shared with the parser

	lookahead  []result // results that NewReader has read and Next has not returned yet
	hasResults bool     // Next has returned something other than io.EOF
}

// result is the outcome of reading one record.
type result struct {
	record Record
	err    error
}

// parser parses the records of one file format.
type parser interface {
	nextRecord() (Record, error)
	hasBufferedRecord() bool
}

func (t *tableParser) hasBufferedRecord() bool { return t.ahead != nil || t.lines.hasBufferedRecord() }

// NewReader detects the compression, encoding and format of in, so it blocks until the start of the
// input has arrived. It returns an error if the input as a whole is unusable.
func NewReader(in io.Reader, opts Options) (*Reader, error) {
	if opts.From.IsKeyValueStore() {
		opts.entries = &entryDecoder{from: opts.From}
	}
	r, err := detectFormat(in, opts)
	if err != nil {
		return nil, err
	}

	if opts.From == Etcd {
		if err := r.refuseKeysOnly(); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// detectFormat returns a reader with the parser that suits the start of the input.
func detectFormat(in io.Reader, opts Options) (*Reader, error) {
	r := &Reader{source: &sourceReader{r: in}, opts: &opts}
	opts.Columns = opts.Columns || len(opts.Numbers) > 0
	var err error
	if r.text, err = newTextReader(r.source, opts.Encoding); err != nil {
		return nil, err
	}
	transcoded := r.text.encoding != ""
	blank, first, err := r.skipBlankLines()
	isJSON := first == '{' || first == '['
	switch {
	case errors.Is(err, io.EOF) && opts.From.IsKeyValueStore(): // Even an export of no keys has brackets.
		return nil, errors.New("the input is empty, so the export has failed or its prefix does not exist; export the data again")
	case errors.Is(err, io.EOF):
		first = '{' // treat an empty input as JSON lines
	case err != nil:
		return nil, err
	}
	var object outline
	if isJSON {
		object = readOutline(r.text, &opts)
		r.suggestion = object.suggestOptions(r.text.bufferedBytes(), &opts)
	}
	namesOnlyKey := opts.Key != "" && opts.Value == "" && !opts.Columns
	if namesOnlyKey && r.suggestion == nil { // The documents of another database may need a conversion.
		opts.objects = undecidedObjects
	}
	l := &lineReader{r: r.text.Reader, number: blank}
	switch {
	case r.suggestion != nil && r.suggestion.isRequired(&opts):
		return nil, r.suggestion
	case len(opts.Numbers) > 0 && isJSON:
		return nil, errors.New("the input is JSON, but --numbers applies only to CSV and TSV; use --columns, which keeps JSON numbers as numbers")
	case opts.LiteralQuotes && isJSON:
		return nil, errors.New("the input is JSON, but --literal-quotes applies only to CSV and TSV; omit that flag")
	case first == '[':
		r.formatName, r.parser = "a JSON array", &jsonStreamParser{text: r.text, opts: &opts, line: blank + 1}
	case object.isResponseOf(opts.From):
		r.formatName = opts.From.Describe()
		r.parser = &responseParser{jsonStreamParser: jsonStreamParser{text: r.text, opts: &opts, line: blank + 1}}
		return r, nil
	case first == '{' && (object.spansLines || looksLikeJSONStream(r.text.bufferedBytes())):
		r.formatName, r.parser = "JSON objects", &jsonStreamParser{text: r.text, opts: &opts, line: blank + 1}
	case first != '{' && first != 0 && otherFormat.Match(r.text.bufferedBytes()): // An archive may contain JSON lines.
		return nil, errOtherFormat
	case first == '{' || len(opts.Numbers) == 0 && hasLaterJSONLine(r.text.bufferedBytes()):
		r.formatName, r.parser = "JSON lines", &jsonLinesParser{l, &opts, transcoded}
	case first == 0:
		return nil, errNUL
	case opts.From != "":
		return nil, errors.New("the input is not JSON, which --from requires; export the data as JSON, or load a CSV file without --from")
	default:
		t, err := newTableParser(l, &opts, transcoded)
		if err != nil {
			return nil, err
		}
		r.formatName, r.parser = t.describeFormat(), t
	}
	if first == '{' && opts.From == "" && object.array != "" && !object.hasKey && r.firstObjectIsWrapper() {
		if r.suggestion != nil {
			return nil, r.suggestion
		}
		return nil, object.wrapperError()
	}
	mayBeMap := first == '{' && opts.From == "" && opts.Key == "" && object.array == "" && r.suggestion == nil &&
		len(object.fields) > 0 && !object.hasKey && !object.has("_id") && !object.has("value")
	if mayBeMap && r.firstObjectIsWrapper() {
		if recordErr, ok := errors.AsType[*Error](r.lookahead[0].err); ok {
			recordErr.Reason += mapAdvice
		}
	}
	return r, nil
}

// firstObjectIsWrapper reads ahead to find out whether the first object is a wrapper
// around the records and not a record itself. It is a wrapper if it is too
// long for a record, or if it has no key and is the only object of the input. Next still returns
// the records that were read ahead.
func (r *Reader) firstObjectIsWrapper() bool {
	readAhead := func() error {
		record, err := r.parser.nextRecord()
		r.lookahead = append(r.lookahead, result{record, err})
		return err
	}
	err := readAhead()
	if recordErr, ok := errors.AsType[*Error](err); ok {
		return errors.Is(recordErr.cause, errTooLong) || errors.Is(recordErr.cause, errNoKey) && errors.Is(readAhead(), io.EOF)
	}
	return errors.Is(err, errEndless)
}

// skipBlankLines advances to the first line that is not blank. It returns the number of skipped
// lines, and the first byte that is not whitespace.
func (r *Reader) skipBlankLines() (lines int, first byte, err error) {
	for {
		if _, err := r.text.Peek(1); err != nil {
			return lines, 0, err
		}
		buffered := r.text.bufferedBytes()
		blank := len(buffered) - len(bytes.TrimLeft(buffered, whitespace))
		skip := blank
		if blank < len(buffered) { // keep the line's leading whitespace, which may be an empty cell
			skip, first = bytes.LastIndexByte(buffered[:blank], '\n')+1, buffered[blank]
		}
		lines += bytes.Count(buffered[:skip], []byte("\n"))
		if _, err := r.text.Discard(skip); err != nil || blank < len(buffered) {
			return lines, first, err
		}
	}
}

var errOtherFormat = errors.New("the input is not CSV or JSON, but binary data, XML or HTML; save a spreadsheet as CSV, unpack an archive, " +
	`use "cartwheel restore" for a backup, or pass --encoding utf-16le for UTF-16 without a byte-order mark`)

// otherFormat matches the first line of a backup, XML or HTML, and one with a control character that no header has.
var otherFormat = regexp.MustCompile(`^(?i:cartwheel backup \d+\n|<\?xml |<!doctype html|<html|.*[\x00-\x08])`)

// looksLikeJSONStream reports whether the first JSON object continues after its first line, or is
// followed by a comma. Such a file cannot be parsed line by line.
func looksLikeJSONStream(text []byte) bool {
	line, _, complete := bytes.Cut(text, []byte("\n"))
	line = bytes.TrimSpace(line)
	if before, ok := bytes.CutSuffix(line, []byte(",")); ok {
		return complete && jsonsyntax.IsValid(before)
	}
	return complete && (len(line) == 1 || bytes.HasSuffix(line, []byte("[")))
}

// hasLaterJSONLine reports whether the first later line that starts with "{" is valid JSON. The
// file is then treated as JSON lines whose first lines are invalid, and not as a table.
func hasLaterJSONLine(text []byte) bool {
	_, rest, found := bytes.Cut(text, []byte("\n{"))
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	return found && jsonsyntax.IsValid(append([]byte("{"), line...))
}

// Next returns the next record, or io.EOF at the end of a complete input. It returns an [*Error] for an
// invalid record, after which it can be called again. Any other error is fatal, including [ErrIncomplete].
func (r *Reader) Next() (Record, error) {
	record, err := r.nextResult()
	for errors.Is(err, errNoRecord) {
		record, err = r.nextResult()
	}
	if errors.Is(err, io.EOF) {
		return Record{}, cmp.Or(r.checkComplete(), err)
	}

	r.hasResults = true
	return record, err
}

func (r *Reader) nextResult() (Record, error) {
	if len(r.lookahead) == 0 {
		return r.parser.nextRecord()
	}
	next := r.lookahead[0]
	r.lookahead[0] = result{}
	r.lookahead = r.lookahead[1:]
	return next.record, next.err
}

// Suggestion returns the options that suit the input better than the reader's options, or nil.
func (r *Reader) Suggestion() *Suggestion { return r.suggestion }

// Ready reports whether Next would probably return without waiting for input.
func (r *Reader) Ready() bool { return len(r.lookahead) > 0 || r.parser.hasBufferedRecord() }

// Bytes returns the number of bytes read from the file. Buffering puts it slightly ahead of the
// returned records.
func (r *Reader) Bytes() int64 { return r.source.bytes }

// IsPlainJSONLines reports whether the file has the format that Writer produces: uncompressed JSON
// lines in UTF-8.
func (r *Reader) IsPlainJSONLines() bool {
	_, ok := r.parser.(*jsonLinesParser)
	return ok && r.text.encoding == "" && r.text.compression == ""
}

// Format describes the detected format for a message, such as "CSV with semicolons, UTF-16, gzip".
func (r *Reader) Format() string {
	parts := []string{r.formatName}
	if r.text.encoding != "" {
		parts = append(parts, r.text.encoding)
	}
	if r.text.compression != "" {
		parts = append(parts, r.text.compression)
	}
	return strings.Join(parts, ", ")
}

// describeFormat describes the table's separator and its ignored columns for a message.
func (t *tableParser) describeFormat() string {
	text := "CSV"
	switch t.sep {
	case ',':
		if t.spaced {
			text = "CSV with commas"
		}
	case '\t':
		text = "TSV"
	default:
		text = "CSV with " + separatorName(t.sep) + "s"
	}
	if t.spaced {
		text += " and spaces"
	}
	if out := t.ignoredColumns(); len(out) > 0 {
		text += ", ignoring the columns " + formatNames(out)
	}
	return text
}
