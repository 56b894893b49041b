package indexes

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/index"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/server/web"
)

// These fields select objects by their keys.
const (
	fieldKey    = "$key"
	fieldBucket = "$bucket"
)

const (
	maxTimeout    = time.Hour // also the timeout of a query that asks for none
	maxRegexBytes = 1024
)

// request is a validated query.
type request struct {
	// For $key and $bucket, the terms and After are keys.
	index.Query
	isRange     bool // the path has two terms
	returnTerms bool // the results show their terms
	v1          bool
	stream      bool
	escaped     bool // percent-encode terms and keys
	timeout     time.Duration
	scope       coverage.Scope
}

// selectsKeys reports whether the field is $key or $bucket.
func (q *request) selectsKeys() bool { return q.Field == fieldKey || q.Field == fieldBucket }

// These constants index paramNames.
const (
	paramTimeout = iota
	paramMaxResults
	paramContinuation
	paramReturnTerms
	paramPaginationSort
	paramTermRegex
	paramStream
	paramValues
	paramEncoding
	paramPartial
	paramScope
	paramCount
)

var paramNames = [paramCount]string{"timeout", "max_results", "continuation", "return_terms", "pagination_sort", "term_regex",
	"stream", "values", "encoding", "partial", "scope"}

// parseRequest validates the path and the parameters of a query. Its messages start with Riak's texts.
func (g *Group) parseRequest(c *web.Context, r *http.Request) (*request, *web.Error) {
	bucket, e := web.PathKey(c)
	if e != nil {
		return nil, e
	}
	q := &request{Query: index.Query{Type: bucket.Type, Bucket: bucket.Bucket}, v1: c.V1}
	if err := q.parsePath(c, r.RequestURI); err != nil {
		return nil, web.Errorf(http.StatusBadRequest, web.BadPath, "%s%s\n", web.Wording{Riak: "Invalid query: "}, err)
	}
	if problems := q.parseParams(r.URL.RawQuery); problems != nil {
		return nil, web.BadRequest(web.BadParameter, strings.Join(problems, "\n"))
	}
	return q, g.cfg.Objects.CheckType(r, bucket)
}

// parsePath sets the field and the range. target is the request target as the client has sent it.
func (q *request) parsePath(c *web.Context, target string) error {
	segments := [...]string{c.PathVar("field"), c.PathVar("from"), c.PathVar("to")}
	if q.isRange = segments[1] != ""; !q.isRange {
		segments[1], segments[2] = c.PathVar("term"), c.PathVar("term")
	}
	for i := range segments {
		var err error
		if segments[i], err = web.DecodeSegment(segments[i]); err != nil {
			return err
		}
	}
	if !q.isRange && startsWithEmptyTerm(target) {
		return errors.New("the first term of the range is empty; to start at the lowest term that is not empty, use %00")
	}
	q.Field = strings.ToLower(segments[0])
	if q.Field == fieldKey && max(len(segments[1]), len(segments[2])) > web.MaxNameBytes {
		return fmt.Errorf("a term of $key is longer than the maximum name length of %d bytes", web.MaxNameBytes)
	}
	kind, ok := terms.Binary, true
	if !q.selectsKeys() {
		kind, ok = terms.KindOf(q.Field)
	}
	if !ok {
		const advice = "\nA field is $key, $bucket, or a name that ends in _bin, _int or _num."
		return &web.Error{Text: fmt.Sprintf("the field %.140q has no valid suffix"+advice, q.Field),
			RiakText: fmt.Sprintf("{unknown_field_type,%.140q}"+advice, q.Field)}
	}
	for i, term := range [...]*terms.Term{&q.Low, &q.High} {
		if *term, ok = terms.Parse(kind, segments[1+i]); !ok {
			advice := "The terms of an _int field are integers, such as -12."
			if kind == terms.Number {
				advice = "The terms of a _num field are numbers, such as -12.5 or 1e6, with an exponent of at most three digits."
			}
			return &web.Error{Text: fmt.Sprintf("%.140q is not a valid term of the field %.140q\n%s", segments[1+i], q.Field, advice),
				RiakText: fmt.Sprintf("{field_parsing_failed,{%.140q,%.140q}}\n%s", q.Field, segments[1+i], advice)}
		}
	}
	return nil
}

// startsWithEmptyTerm reports whether an empty segment precedes the last segment of a path. The router ignores empty
// segments, which would turn the range FIELD//TO into a query of the single term TO.
func startsWithEmptyTerm(target string) bool {
	path, _, _ := strings.Cut(target, "?")
	path = strings.TrimRight(path, "/")
	return strings.HasSuffix(path[:strings.LastIndexByte(path, '/')+1], "//")
}

// parseParams parses the raw query, and returns one message for each invalid parameter. It must be called after parsePath.
func (q *request) parseParams(raw string) (problems []string) {
	var values [paramCount]web.Optional[string]
	if !web.QueryValues(raw, paramNames[:], values[:]) {
		return []string{web.MalformedQuery}
	}
	q.timeout = maxTimeout
	for param, v := range values {
		if !v.Set {
			continue
		}
		if problem := q.setParam(param, v.Value); problem != "" {
			problems = append(problems, problem)
		}
	}
	q.returnTerms = q.returnTerms && q.isRange && !q.selectsKeys()
	if q.Values && !q.stream && (q.Limit == 0 || q.Limit > buckets.MaxObjectsPerPage) {
		q.Limit = buckets.MaxObjectsPerPage
	}
	return problems
}

// setParam parses one parameter, and returns an error message or "".
func (q *request) setParam(param int, value string) string {
	switch name := paramNames[param]; param {
	case paramTimeout:
		ms, ok := parseCount(value)
		if !ok {
			return "Bad timeout value " + showValue(value) + ". Must be a non-negative integer"
		}
		if ms > 0 {
			q.timeout = min(time.Duration(ms)*time.Millisecond, maxTimeout)
		}
	case paramMaxResults:
		if q.Limit, _ = parseCount(value); q.Limit == 0 {
			return `Invalid "max_results". ` + showValue(value) + " is not a positive integer"
		}
	case paramContinuation:
		if value == "" {
			return buckets.EmptyContinuation
		}
		if !q.setContinuation(value) {
			return "continuation query parameter is corrupt or belongs to another query; " +
				"send the continuation from the previous page, with the same bucket and field"
		}
	case paramReturnTerms:
		return setBool(&q.returnTerms, name, value)
	case paramPaginationSort:
		return setBool(new(bool), name, value) // Results are always sorted.
	case paramValues:
		return setBool(&q.Values, name, value)
	case paramPartial:
		return buckets.SetPartial(&q.Gaps, web.Optional[string]{Value: value, Set: true})
	case paramScope:
		return buckets.SetScope(&q.scope, web.Optional[string]{Value: value, Set: true})
	case paramTermRegex:
		return q.setRegex(value)
	case paramStream:
		q.stream = value == "true"
	case paramEncoding:
		if q.escaped = value == "url"; !q.escaped {
			return "encoding query parameter must be 'url'"
		}
	}
	return ""
}

// setRegex parses the parameter term_regex, and returns an error message or "".
func (q *request) setRegex(value string) string {
	if kind, ok := terms.KindOf(q.Field); ok && kind != terms.Binary {
		const problem = "term_regex applies to _bin fields, $key and $bucket."
		if q.v1 {
			return problem
		}
		return "Can not use term regular expressions on integer queries\n" + problem
	}
	if len(value) > maxRegexBytes {
		return "Invalid term regular expression: it is longer than the limit of " + strconv.Itoa(maxRegexBytes) + " bytes"
	}
	var err error
	if q.Regex, err = terms.CompilePattern(value); err != nil {
		return fmt.Sprintf("Invalid term regular expression: %.200s", web.OneLine(err))
	}
	return ""
}

func setBool(b *bool, name, value string) (problem string) {
	if *b = strings.EqualFold(value, "true"); !*b && !strings.EqualFold(value, "false") {
		return `Invalid "` + name + `". ` + showValue(value) + " is not a boolean"
	}
	return ""
}

// parseCount parses a non-negative integer. A number beyond 31 bits becomes the largest one within them.
func parseCount(value string) (n int, ok bool) {
	parsed, err := strconv.ParseUint(value, 10, 31)
	return int(parsed), err == nil || errors.Is(err, strconv.ErrRange)
}

// showValue formats an invalid value as Riak's messages do, which quote everything except integers.
func showValue(value string) string {
	if _, err := strconv.Atoi(value); err == nil {
		return fmt.Sprintf("%.80s", value)
	}
	return fmt.Sprintf("%.80q", value)
}
