package logdedup

import "sync/atomic"

// LastError holds the result of the latest attempt at an operation that is retried, so that the
// caller can log each error only once. It is safe for concurrent use.
type LastError struct{ text, key atomic.Value }

// Record stores the result of an attempt. It reports whether err is an error that differs from the
// previous result.
func (e *LastError) Record(err error) (isNew bool) {
	if err == nil {
		return e.RecordWithKey(nil, "")
	}
	return e.RecordWithKey(err, err.Error())
}

// RecordWithKey is like Record, but compares key instead of the error's text. Use it if the text
// changes between attempts although the problem is the same.
func (e *LastError) RecordWithKey(err error, key string) (isNew bool) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	e.text.Store(text)
	return e.key.Swap(key) != key && err != nil
}

// String returns the text of the latest error, or "" if the latest attempt succeeded.
func (e *LastError) String() string {
	text, _ := e.text.Load().(string)
	return text
}
