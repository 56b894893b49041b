package recordfile

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// ErrIncomplete matches the error with which [Reader.Next] ends an input that lacks some of its source's data. Next has
// then returned all records that the input has.
var ErrIncomplete = errors.New("the input is incomplete")

// incompletef returns an error that matches ErrIncomplete, and says how the input shows it.
func incompletef(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrIncomplete, fmt.Sprintf(format, args...))
}

// gaps collects the signs of missing data that do not stop the reading.
type gaps struct {
	failedExport string // describes the first line that reports the failure of an export
	stubs        int    // number of CouchDB documents whose attachments are not in the input
}

// observeFailedExport reports whether text, which is valid JSON without a key, is the line with which a failed export ends.
func (g *gaps) observeFailedExport(text []byte, at Position) bool {
	name, problem := onlyField(text)
	if name != "error" {
		return false
	}

	description := fmt.Sprintf("%v says that the export has failed with the error %q; "+
		"export the data again, or delete that line if you have resumed the export after it", at, truncateName(scalarText(problem)))
	g.failedExport = cmp.Or(g.failedExport, description)
	return true
}

func (g *gaps) describe() (texts []string) {
	if g.failedExport != "" {
		texts = append(texts, g.failedExport)
	}
	if g.stubs > 0 {
		texts = append(texts, fmt.Sprintf("it lacks the attachments of %d of its documents; "+
			"to include them, request _all_docs?include_docs=true&attachments=true", g.stubs))
	}
	return texts
}

// checkComplete returns an error if the input, which has been read to its end, shows that it lacks data.
func (r *Reader) checkComplete() error {
	texts := r.opts.gaps.describe()
	if p, ok := r.parser.(*responseParser); ok {
		texts = append(texts, p.describeGaps()...)
	}
	if len(texts) > 0 {
		return incompletef("%s", strings.Join(texts, "; also, "))
	}

	if r.opts.entries != nil && !r.hasResults {
		return r.opts.entries.emptyExportError()
	}
	return nil
}
